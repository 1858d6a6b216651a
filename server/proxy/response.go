package proxy

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Field numbers of WatchResponse, Event and KeyValue.
const (
	watchIDField, eventsField = 2, 11
	kvField                   = 2
	modRevisionField          = 3
)

// response is a member's WatchResponse, or one fragment of it. Its events stay encoded, and all watchers share them.
type response struct {
	*pb.WatchResponse        // without the events
	head              []byte // the encoded fields that every watcher gets with the events
	events            []byte // complete fields, with tag and length
	count             int    // of events
	first, last       int64  // their revisions
}

// parseResponse takes over data, and removes the namespace from its keys.
func parseResponse(data []byte, keys namespace) (*response, error) {
	data, err := keys.stripEvents(data)
	if err != nil {
		return nil, err
	}
	r := &response{WatchResponse: new(pb.WatchResponse)}
	var others, last []byte
	for len(data) > 0 {
		number, _, n := protowire.ConsumeField(data)
		switch {
		case n < 0:
			return nil, protowire.ParseError(n)
		case number != eventsField:
			others = append(others, data[:n]...)
		default:
			r.count++
			if r.count == 1 {
				r.events = data[:0]
			}
			r.events = append(r.events, data[:n]...) // in place
			last = r.events[len(r.events)-n:]
		}
		data = data[n:]
	}
	if err := proto.Unmarshal(others, r.WatchResponse); err != nil || r.count == 0 {
		return r, err
	}
	r.first, r.last = firstRevision(r.events), firstRevision(last)
	r.head, err = proto.Marshal(&pb.WatchResponse{Header: r.Header, Fragment: r.Fragment})
	return r, err
}

// messageFor returns the events from revision start on as a response for one watcher, or nil if there are none.
func (r *response) messageFor(id, start int64) *message {
	if r.last < start {
		return nil
	}
	events := r.events
	for r.first < start && firstRevision(events) < start {
		_, _, n := protowire.ConsumeField(events)
		events = events[n:]
	}
	own := append(make([]byte, 0, len(r.head)+1+protowire.SizeVarint(uint64(id))), r.head...)
	own = protowire.AppendVarint(protowire.AppendTag(own, watchIDField, protowire.VarintType), uint64(id))
	return &message{events, own}
}

// firstRevision returns the revision of the first of the encoded events.
func firstRevision(events []byte) int64 {
	event, _ := protowire.ConsumeBytes(findField(events, eventsField))
	kv, _ := protowire.ConsumeBytes(findField(event, kvField))
	revision, _ := protowire.ConsumeVarint(findField(kv, modRevisionField))
	return int64(revision)
}

// findField returns what follows the first tag with this number in an encoded message, or nil.
func findField(data []byte, wanted protowire.Number) []byte {
	for {
		number, _, n := protowire.ConsumeField(data)
		if n < 0 {
			return nil
		}
		if number == wanted {
			_, _, n = protowire.ConsumeTag(data)
			return data[n:]
		}
		data = data[n:]
	}
}
