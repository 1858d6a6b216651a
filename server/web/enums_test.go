package web

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/proto"
)

func droppedEnums(logs *observer.ObservedLogs) (dropped []string) {
	for _, entry := range logs.TakeAll() {
		f := entry.ContextMap()
		dropped = append(dropped, fmt.Sprint(f["field"], " ", f["value"], " ", f["suppressed"]))
	}
	return dropped
}

func TestUnknownEnumNamesAreLoggedOncePerIntervalAndField(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	codec, now := newRequestCodec(zap.New(core)), time.Now()
	codec.now = func() time.Time { return now }
	const wrong = `{"x":{"result":"no"},"compare":[{"result":"greater","target":"CREATE"},{"result":1}],` +
		`"success":[{"requestTxn":{"failure":[{"request_range":{"sortOrder":"descend","sort_target":null}}]}}]}`
	for _, step := range []struct {
		after time.Duration
		text  string
		want  []string
	}{
		{0, `{"compare":[{"result":"GREATER"}],"unknown":1e999}`, nil},
		{0, wrong, []string{"etcdserverpb.Compare.result greater 0", "etcdserverpb.RangeRequest.sort_order descend 0"}},
		{enumWarningInterval - 1, wrong, nil},
		{1, `{"compare":[{"result":""}]}`, []string{"etcdserverpb.Compare.result  1"}},
	} {
		now = now.Add(step.after)
		var got, want pb.TxnRequest
		if err := codec.NewDecoder(strings.NewReader(step.text)).Decode(&got); err != nil {
			t.Fatal(err)
		}
		if err := marshaler().Unmarshal([]byte(step.text), &want); err != nil || !proto.Equal(&got, &want) {
			t.Errorf("%s decodes as %v, want %v (%v)", step.text, &got, &want, err)
		}
		if dropped := droppedEnums(logs); !slices.Equal(dropped, step.want) {
			t.Errorf("%s: logged %q, want %q", step.text, dropped, step.want)
		}
	}
}

func TestGatewayLogsUnknownEnumNamesInCallsAndStreams(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	server := serveGateway(t, false, func(c *GatewayConfig) { c.Logger = zap.New(core) })
	for _, c := range []struct{ path, body, want string }{
		{"/v3/kv/range", `{"key":"YQ==","sort_order":"descend"}`, "etcdserverpb.RangeRequest.sort_order descend 0"},
		{pathWatch, `{"create_request":{"key":"YQ==","start_revision":1,"filters":["NOPUT","nodelete"]}}`,
			"etcdserverpb.WatchCreateRequest.filters nodelete 0"},
	} {
		resp, err := server.Client().Post(server.URL+c.path, "application/json", strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		if dropped := droppedEnums(logs); err != nil || resp.StatusCode != http.StatusOK ||
			!slices.Equal(dropped, []string{c.want}) {
			t.Errorf("%s: status %d, error %v, logged %q", c.path, resp.StatusCode, err, dropped)
		}
	}
}

func TestAllowListsCompareAddresses(t *testing.T) {
	w := &Web{cfg: Config{HostWhitelist: []string{"0:0::1", "Node.example"}}}
	for host, want := range map[string]bool{"[::1]:2379": true, "node.EXAMPLE": true, "[::2]:2379": false, "": false} {
		if got := w.hostAllowed(host); got != want {
			t.Errorf("host %q allowed: %t", host, got)
		}
	}
	for origin, want := range map[string]bool{"http://[::1]:80": true, "https://[::1]:80": false, "": false} {
		if got := originListed([]string{"http://[0::01]:80"}, origin); got != want {
			t.Errorf("origin %q allowed: %t", origin, got)
		}
	}
}
