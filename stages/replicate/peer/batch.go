package peer

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// A member that its peer cannot dial has no stream to write to, and sends one request per round trip. A Sluice peer
// takes the whole backlog in one. For any other, the backlog is condensed to a few messages.

const (
	// batchType is the content type of a request with several messages, framed as on the message stream. A member that
	// takes it says so in the header acceptPost of its responses to Sluice members.
	batchType  = "application/x-sluice-messages"
	acceptPost = "Accept-Post"
)

// postMode is what a peer's last response said about the requests that it takes.
type postMode uint8

const (
	postUnknown postMode = iota
	postSingly
	postBatches
)

// batchLen returns how many messages from the front of msgs fit in one request: at least one.
func batchLen(msgs []*raftpb.Message) int {
	size := 0
	for i, m := range msgs {
		size += messageBytes(m)
		if i > 0 && (i == joinedMax || size > joinedBytes) {
			return i
		}
	}
	return len(msgs)
}

// encodePost returns the body of a request and its content type.
func encodePost(msgs []*raftpb.Message) (body []byte, contentType string) {
	if len(msgs) == 1 {
		return wire.AppendMessage(make([]byte, 0, wire.MessageSize(msgs[0])), msgs[0]), "application/protobuf"
	}
	out := gather{flat: true}
	for _, m := range msgs {
		out.message(m)
	}
	return out.buf, batchType
}

// decodePost is the inverse of encodePost. It returns at least one message.
func decodePost(body []byte, contentType string) (msgs []*raftpb.Message, err error) {
	if contentType != batchType {
		m, err := wire.DecodeMessage(body)
		return []*raftpb.Message{m}, err
	}
	d := decoder{r: bufio.NewReader(bytes.NewReader(body)), kind: messages}
	for read := 0; read < len(body) || len(msgs) == 0; {
		m, n, err := d.next()
		if err != nil {
			return nil, err
		}
		if m == nil || len(msgs) == joinedMax {
			return nil, fmt.Errorf("%w: a link heartbeat, or more than %d messages", errFrame, joinedMax)
		}
		msgs, read = append(msgs, m), read+n
	}
	return msgs, nil
}

// condense returns fewer messages that tell Raft as much as msgs: adjacent appends and proposals are joined, and of the
// heartbeats and the responses of one term, only the one that covers the others is kept. It changes no message.
func condense(msgs []*raftpb.Message) (out []*raftpb.Message) {
	type class struct {
		kind              raftpb.MessageType
		reject, announces bool
	}
	type place struct{ at, bytes int }
	newest := map[class]place{}
	for _, m := range msgs {
		announces := m.GetType() == raftpb.MsgHeartbeat && m.GetIndex() != 0 // it confirms no read round
		c, size := class{m.GetType(), m.GetReject(), announces}, messageBytes(m)
		if p, ok := newest[c]; ok && out[p.at].GetTerm() == m.GetTerm() && out[p.at].GetFrom() == m.GetFrom() {
			if both := combine(out[p.at], m, p.bytes+size); both != nil {
				out[p.at], newest[c] = both, place{p.at, p.bytes + size}
				continue
			}
		}
		out, newest[c] = append(out, m), place{len(out), size}
	}
	return out
}

// combine returns one message that replaces two of the same type, term and sender, or nil. size is that of both.
func combine(first, next *raftpb.Message, size int) *raftpb.Message {
	switch next.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp: // confirming a read round confirms the earlier ones
		return next
	case raftpb.MsgAppResp:
		if !next.GetReject() && next.GetIndex() < first.GetIndex() {
			return first
		}
		return next
	case raftpb.MsgApp:
		if size > writeMax || next.GetIndex() != first.GetIndex()+uint64(len(first.Entries)) {
			return nil
		}
	case raftpb.MsgProp:
		if size > writeMax || changesConf(first) || changesConf(next) {
			return nil
		}
	default:
		return nil
	}
	return &raftpb.Message{
		Type: first.Type, From: first.From, To: first.To, Term: first.Term, LogTerm: first.LogTerm, Index: first.Index,
		Commit: next.Commit, Entries: slices.Concat(first.Entries, next.Entries),
	}
}

// changesConf reports whether m proposes a membership change, which must travel alone.
func changesConf(m *raftpb.Message) bool {
	return len(m.Entries) > 0 && m.Entries[0].GetType() != raftpb.EntryNormal
}
