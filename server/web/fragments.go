package web

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"sluice/internal/clientapi"
)

// Converting a watch response to JSON takes about four times its size. The gateway therefore has the member send small
// fragments, and converts one at a time. For a client that has not asked for fragments, it joins them into one line.

// fragmentedWatch is a watch stream on which every watcher can get fragments.
type fragmentedWatch struct {
	pb.Watch_WatchClient

	mu      sync.Mutex // guards pending: Send appends, joins takes
	pending []bool     // for each create request without a response: whether its client wants fragments

	wanted map[int64]bool // the IDs of such watchers; owned by joins
}

func (g *gateway) openWatch(ctx context.Context, options ...grpc.CallOption) (pb.Watch_WatchClient, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, clientapi.JoinsFragmentsKey, "true")
	stream, err := pb.NewWatchClient(g.cfg.Conn).Watch(ctx, options...)
	return &fragmentedWatch{Watch_WatchClient: stream, wanted: map[int64]bool{}}, err
}

// Send passes a request on.
func (w *fragmentedWatch) Send(r *pb.WatchRequest) error {
	if create := r.GetCreateRequest(); create != nil {
		w.mu.Lock()
		w.pending = append(w.pending, create.Fragment)
		w.mu.Unlock()
	}
	return w.Watch_WatchClient.Send(r)
}

// joins reports whether the next response continues the line of r. It must see every response, in order.
func (w *fragmentedWatch) joins(r *pb.WatchResponse) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.Created && len(w.pending) > 0 {
		w.wanted[r.WatchId], w.pending = w.pending[0], w.pending[1:]
	}
	if r.Canceled {
		delete(w.wanted, r.WatchId)
	}
	return r.Fragment && !w.wanted[r.WatchId]
}

// joinedPart returns the part of a line that r stands for. It relies on the events being a response's last field.
func joinedPart(r *pb.WatchResponse, first, last bool) ([]byte, error) {
	const eventsBegin, eventsEnd = `{"events":[`, `]}`
	r.Fragment = false
	if !first { // a cancellation can take the place of the remaining fragments
		r.Header, r.WatchId = nil, 0
	}
	text, err := compactJSON(r)
	if err != nil {
		return nil, err
	}
	switch events, continues := bytes.CutPrefix(text, []byte(eventsBegin)); {
	case first:
		text = slices.Concat([]byte(resultBegin), text)
	case continues:
		text = slices.Concat([]byte(","), events)
	case r.Canceled && len(r.Events) == 0:
		text = slices.Concat([]byte("],"), text[1:])
	default:
		return nil, fmt.Errorf("a response comes between two fragments: %.100s", text)
	}
	if last {
		return append(text, resultEnd...), nil
	}
	return bytes.TrimSuffix(text, []byte(eventsEnd)), nil
}
