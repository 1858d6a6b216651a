package peer_test

import (
	"bytes"
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	reference "sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

const patience = wait.Limit

// process is an etcd member with a client.
type process struct {
	*reference.Daemon
	cl *clientv3.Client
}

// newEtcd describes a member that is killed when the test ends.
func newEtcd(t *testing.T, name string) *process {
	t.Helper()
	d := testkit.Member(t, need.Oracle(t).Etcd, "--max-learners=2", "--strict-reconfig-check=false")
	d.Name = name
	return &process{Daemon: d}
}

// start runs the member and connects to it. It waits for a serializable read, which a learner serves too.
func (p *process) start(t *testing.T) {
	t.Helper()
	err := p.Spawn()
	if err == nil {
		p.cl, err = p.Connect()
	}
	if err == nil {
		t.Cleanup(func() { _ = p.cl.Close() })
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		_, err = p.cl.Get(ctx, "k", clientv3.WithSerializable())
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", p.Name, err, p.Log())
	}
}

type database struct{ *bytes.Reader }

func (database) Close() error { return nil }
