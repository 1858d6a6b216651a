package peer

import (
	"bytes"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/wait"
)

// Requests are much slower than a stream. If a backlog had to finish by requests, the new stream would stay silent
// until the peer closed it, and the next backlog would be longer still.
func TestBacklogMovesToAStreamAsSoonAsThereIsOne(t *testing.T) {
	for name, message := range map[string]func(n uint64) *raftpb.Message{
		"heartbeats": func(n uint64) *raftpb.Message { return msgBeat(0xa, 0xe, n) },
		"appends":    func(n uint64) *raftpb.Message { return msgApp(0xa, 0xe, 1, n, n, "entry") },
	} {
		t.Run(name, func(t *testing.T) {
			n, e := newNode(t, 0xa), newEtcd(t, 0xe)
			var posts atomic.Int64
			attached := make(chan struct{})
			e.post = func(w http.ResponseWriter, r *http.Request, _ []byte) {
				posts.Add(1)
				select {
				case <-attached:
				case <-r.Context().Done():
				}
				w.WriteHeader(http.StatusNoContent)
			}
			know(n, e.member())
			var backlog []*raftpb.Message
			var want []byte
			for i := range uint64(20) {
				backlog = append(backlog, message(i+1))
			}
			n.Send(0xe, backlog)
			wait.For(t, "the first request", func() bool { return posts.Load() == 1 })
			stream, _ := request(t, n, http.MethodGet, "/raft/stream/message/e", nil, nil)
			wait.For(t, "the stream", func() bool { return n.Status()[0].Writing == 1 })
			close(attached)

			var got bytes.Buffer
			for _, m := range backlog[1:] {
				for want = wire.AppendMessage(want[:0], m); !bytes.Contains(got.Bytes(), want); {
					if _, err := io.CopyN(&got, stream.Body, 1); err != nil || posts.Load() > 1 {
						t.Fatalf("%d messages were sent as requests; reading the stream: %v", posts.Load(), err)
					}
				}
			}
		})
	}
}
