//go:build integration || long

package builtin

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

func TestAPIServerWorkloadSendsItsMixAndCompacts(t *testing.T) {
	ctx := t.Context()
	d, err := process.New(need.Sluice(t), t.TempDir())
	must(t, err)
	defer d.Kill()
	must(t, d.Start(ctx))
	c, err := d.Connect()
	must(t, err)
	s := &Session{
		Conns: []*clientv3.Client{c}, Cluster: c, Prefix: "/registry/", Timeout: time.Minute, Dial: d.Connect,
		CompactEvery: 100 * time.Millisecond,
	}
	defer s.Close()
	workloads, err := ParseWorkloads("apiserver")
	must(t, err)
	j, err := s.Prepare(ctx, workloads[0], Spec{Clients: 8, Ops: 1000})
	must(t, err)
	defer j.Close()
	_, err = j.Run(1)
	must(t, err)
	metrics, err := d.Scrape(ctx)
	must(t, err)
	for name, want := range map[string][2]float64{
		"etcd_debugging_mvcc_watch_stream_total": {kinds, kinds},
		"etcd_mvcc_put_total":                    {initialObjects + 650, initialObjects + 850},
		"etcd_mvcc_delete_total":                 {25, 300},
		"etcd_debugging_lease_granted_total":     {1, 200},
	} {
		if got := metrics[name]; got < want[0] || got > want[1] {
			t.Errorf("%s is %v, want it within %v", name, got, want)
		}
	}
	for !errors.Is(err, rpctypes.ErrCompacted) {
		must(t, errors.Join(err, context.Cause(j.running)))
		time.Sleep(10 * time.Millisecond)
		_, err = c.Get(ctx, s.Prefix, clientv3.WithRev(1))
	}
}
