package web

import (
	"encoding/json"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/internal/clientapi"
)

// fragmentValueBytes makes two fragments long enough to be split.
const fragmentValueBytes = 1_200_000

// sendFragments is fakeServer's response to a watcher of previous values. Its ID selects how the response ends.
func sendFragments(s pb.Watch_WatchServer, c *pb.WatchCreateRequest) error {
	joins := len(metadata.ValueFromIncomingContext(s.Context(), clientapi.JoinsFragmentsKey)) > 0
	event := &mvccpb.Event{PrevKv: &mvccpb.KeyValue{Value: make([]byte, fragmentValueBytes)}}
	for i := range int64(3) {
		r := &pb.WatchResponse{WatchId: c.WatchId, Fragment: i < 2, Events: []*mvccpb.Event{event}}
		switch {
		case !joins || i == 2 && c.WatchId == 4:
			return status.Error(codes.Unavailable, "stopped")
		case i == 2 && c.WatchId == 3:
			r.Events, r.Canceled, r.CompactRevision = nil, true, 5
		}
		if err := s.Send(r); err != nil {
			return err
		}
	}
	return nil
}

func TestGatewayJoinsTheFragmentsThatItsClientDidNotAskFor(t *testing.T) {
	t.Run("whole", func(t *testing.T) { checkJoinedLines(t, 0, "") })
	// An unfinished line must stay invalid, so that nobody takes it for a whole response.
	t.Run("split", func(t *testing.T) { checkJoinedLines(t, 1, `{"result":{"watch_id":"4","events":[E,E`+"\n") })
}

// checkJoinedLines takes what is written of the response that an error interrupts.
func checkJoinedLines(t *testing.T, streamBytesMax int64, interrupted string) {
	const requests = `{"create_request":{"watch_id":1,"prev_kv":true,"fragment":true}}
		{"create_request":{"watch_id":2,"prev_kv":true}}
		{"create_request":{"watch_id":3,"prev_kv":true}}
		{"create_request":{"watch_id":4,"prev_kv":true}}`
	want := `{"result":{"watch_id":"1","created":true}}
{"result":{"watch_id":"1","fragment":true,"events":[E]}}
{"result":{"watch_id":"1","fragment":true,"events":[E]}}
{"result":{"watch_id":"1","events":[E]}}
{"result":{"watch_id":"2","created":true}}
{"result":{"watch_id":"2","events":[E,E,E]}}
{"result":{"watch_id":"3","created":true}}
{"result":{"watch_id":"3","events":[E,E],"canceled":true,"compact_revision":"5"}}
{"result":{"watch_id":"4","created":true}}
` + interrupted + `{"error":{"code":14,"message":"stopped"}}
`
	event := `{"prev_kv":{"value":"` + strings.Repeat("A", fragmentValueBytes/3*4) + `"}}`
	short := func(text []byte) string { return strings.ReplaceAll(string(text), event, "E") }
	s := serveGateway(t, false, func(c *GatewayConfig) { c.StreamBytesMax = streamBytesMax })
	response, err := s.Client().Post(s.URL+pathWatch, "application/json", strings.NewReader(requests))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if got, err := io.ReadAll(response.Body); short(got) != want {
		t.Errorf("got\n%.2000s\nwant\n%s\n%v", short(got), want, err)
	}
	conn := dialWebsocket(t, s, pathWatch, nil)
	for request := range strings.Lines(requests) {
		if err := conn.WriteJSON(json.RawMessage(request)); err != nil {
			t.Fatal(err)
		}
	}
	for line := range strings.Lines(want) {
		if _, got, err := conn.ReadMessage(); short(got)+"\n" != line {
			t.Fatalf("the websocket got %.2000s, want %s%v", short(got), line, err)
		}
	}
}
