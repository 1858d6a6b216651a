package web

import (
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/gorilla/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// jsonList returns a JSON array of n copies of element.
func jsonList(element string, n int) string {
	return "[" + strings.Repeat(element+",", n-1) + element + "]"
}

func TestLongListsAreRefusedBeforeTheyAreDecoded(t *testing.T) {
	const n = 300_000
	empty := jsonList("{}", n)
	nest := func(inner string) string { return `{"success":` + jsonList(`{"requestTxn":`+inner+`}`, 42) + `}` }
	for _, c := range []struct {
		text string
		into proto.Message
		want error
	}{
		{`{"compare":` + empty + `}`, new(pb.TxnRequest), rpctypes.ErrTooManyOps},
		{`{"x":[1e999],"success":null,"\u0066ailure":` + empty + `}`, new(pb.TxnRequest), rpctypes.ErrTooManyOps},
		{`{"success":[{"request_txn":{"compare":` + empty + `}}]}`, new(pb.TxnRequest), rpctypes.ErrTooManyOps},
		{`{"failure":[{"requestTxn":{"success":` + empty + `}}]}`, new(pb.TxnRequest), rpctypes.ErrTooManyOps},
		{nest(nest(`{"compare":` + jsonList("{}", 42) + `}`)), new(pb.TxnRequest), errTooManyElements},
		{`{"peerURLs":` + jsonList(`""`, n) + `}`, new(pb.MemberAddRequest), errTooManyElements},
		{`{"create_request":{"filters":` + jsonList("0", n) + `}}`, new(pb.WatchRequest), errTooManyElements},
	} {
		codec, text := newRequestCodec(zap.NewNop()), []byte(c.text)
		codec.opsMax = 128
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := codec.Unmarshal(text, c.into)
		runtime.ReadMemStats(&after)
		if !errors.Is(err, c.want) || proto.Size(c.into) > 0 {
			t.Errorf("%.60s: got %v and %d decoded bytes, want %v", text, err, proto.Size(c.into), c.want)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 10*uint64(len(text)) {
			t.Errorf("%.60s: allocated %d bytes for %d", text, allocated, len(text))
		}
	}
}

func TestListCheckCountsOperationsAsEtcdDoes(t *testing.T) {
	const opsMax, compare = 3000, `{"key":"YQ"}`
	for _, c := range []struct{ outer, inner int }{{opsMax, 0}, {opsMax - 1, 1}, {1, opsMax - 1}, {1500, 1500}} {
		for extra, want := range []error{nil, rpctypes.ErrTooManyOps} {
			nested := "{}"
			if c.inner > 0 {
				nested = `{"compare":` + jsonList(compare, c.inner) + `}`
			}
			branch := `[{"request_txn":` + nested + `}]`
			text := fmt.Sprintf(`{"success":%s,"failure":%s,"unknown":%s,"compare":%s}`,
				branch, branch, jsonList("0", 2*opsMax), jsonList(compare, c.outer+extra))
			if err := checkLists([]byte(text), new(pb.TxnRequest), opsMax); !errors.Is(err, want) {
				t.Errorf("%d compares and %d nested ones: got %v, want %v", c.outer+extra, c.inner, err, want)
			}
		}
	}
}

func TestGatewayRefusesTooManyOperationsWithEtcdsError(t *testing.T) {
	server := serveGateway(t, false, func(c *GatewayConfig) { c.TxnOpsMax = 128 })
	request := `{"compare":` + jsonList("{}", 100_000) + `}`
	want := compact(`{"code":3,"message":"etcdserver: too many operations in txn request"}`)
	if code, body, _ := post(t, server, "/v3/kv/txn", request); code != http.StatusBadRequest || compact(body) != want {
		t.Errorf("POST: got %d %s", code, body)
	}
	conn, _, err := websocket.DefaultDialer.Dial("ws"+strings.TrimPrefix(server.URL, "http")+"/v3/kv/txn", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if err := conn.WriteMessage(websocket.TextMessage, []byte(request)); err != nil {
		t.Fatal(err)
	}
	if _, body, err := conn.ReadMessage(); err != nil || compact(string(body)) != want {
		t.Errorf("websocket: got %s, %v", body, err)
	}
}
