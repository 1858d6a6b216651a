package web

import (
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"
)

func TestCallsThatOutliveTheGatewaysConnectionEndAsUnavailable(t *testing.T) {
	const (
		create      = `{"create_request":{"key":"YQ==","watch_id":1}}`
		unavailable = `{"code":14,"message":"etcdserver: server stopped"}`
	)
	var conn *grpc.ClientConn
	s := serveGateway(t, false, func(c *GatewayConfig) { conn = c.Conn.(*grpc.ClientConn) })
	watch, unary := dialWebsocket(t, s, pathWatch, nil), dialWebsocket(t, s, "/v3/kv/range", nil)
	exchange(t, watch, create, `{"result":{"watch_id":"1","created":true}}`)

	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	_, last, err := watch.ReadMessage()
	if !strings.HasPrefix(compact(string(last)), `{"error":{"code":14,`) {
		t.Errorf("the open watch ended with %q and %v, want Unavailable", last, err)
	}
	exchange(t, unary, `{"key":"YQ=="}`, unavailable)
	for _, call := range []struct{ path, body, want string }{
		{pathWatch, create, `{"error":` + unavailable + `}`},
		{"/v3/kv/range", `{"key":"YQ=="}`, unavailable},
	} {
		code, text, _ := post(t, s, call.path, call.body)
		if code != http.StatusServiceUnavailable || compact(text) != call.want {
			t.Errorf("%s: got %d %s, want 503 %s", call.path, code, text, call.want)
		}
	}
}
