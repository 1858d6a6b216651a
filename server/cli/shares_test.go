package cli

import (
	"net/http"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"sluice/runtime/settings"
)

// An --admission-shares rule rejects writes above its rate with etcd's error, the rule and a retry delay. Other
// prefixes are unaffected. Rules can change at run time, and invalid ones are explained.
func TestAdmissionShares(t *testing.T) {
	const rule = "prefix=events/:bytes-per-second=10"
	p := launch(t, t.TempDir(), nil, "http", "--admission-shares="+rule)
	p.await("successfully notified init daemon")
	if got := p.setting("admission-shares"); got.Value != rule || got.Origin != settings.FromFlag {
		t.Errorf("it is %+v", got)
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{p.client}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	long := strings.Repeat("v", 10_000) // of which a thousand seconds are to be waited for
	if _, err := c.Put(t.Context(), "events/1", long); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Put(t.Context(), "events/2", long); err != rpctypes.ErrTooManyRequests {
		t.Errorf("above the rate: %v", err)
	}
	_, err = pb.NewKVClient(c.ActiveConnection()).Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("events/3")}}},
	}})
	var info *errdetails.ErrorInfo
	var retry *errdetails.RetryInfo
	for _, d := range status.Convert(err).Details() {
		switch d := d.(type) {
		case *errdetails.ErrorInfo:
			info = d
		case *errdetails.RetryInfo:
			retry = d
		}
	}
	if m := info.GetMetadata(); m["gate"] != "share-bytes-per-second" || m["share"] != "prefix=events/" ||
		m["limit"] != "10" || retry.GetRetryDelay().AsDuration() <= 0 {
		t.Errorf("%v, explained by %v and %v", err, info, retry)
	}
	for range 3 {
		if _, err := c.Put(t.Context(), "other", long); err != nil {
			t.Errorf("another key: %v", err)
		}
	}
	_, text := p.get(http.DefaultClient, "GET", "/metrics", "")
	for _, line := range []string{
		`sluice_admission_refused_total{gate="share-bytes-per-second"} 2`,
		`sluice_turns_waiting{turns="client"} 0`, `sluice_turns_clients{turns="read-budget"} 0`,
	} {
		if !strings.Contains(text, line) {
			t.Errorf("%s is not there", line)
		}
	}
	code, _, stderr := p.tune("admission-shares=user=:weight=3")
	if code != 1 || !strings.Contains(stderr, `rule 1, at "user=:weight=3": user name is empty`) {
		t.Errorf("a wrong rule: exit code %d, %q", code, stderr)
	}
	if code, _, stderr := p.tune("admission-shares=prefix=events/:weight=20"); code != 0 {
		t.Errorf("exit code %d, %q", code, stderr)
	}
	if _, err := c.Put(t.Context(), "events/2", long); err != nil {
		t.Errorf("without the limit: %v", err)
	}
	p.stop(syscall.SIGTERM)
}
