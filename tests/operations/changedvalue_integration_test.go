//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const (
	noValueCache = "--value-cache-bytes=-1"
	changedLine  = "a stored value has changed and will not be served"
)

// wantDataLoss requires the refusal of a changed value, naming its key.
func wantDataLoss(t *testing.T, err error, key string) {
	t.Helper()
	if status.Code(err) != codes.DataLoss || !strings.Contains(err.Error(), fmt.Sprintf("%q", key)) {
		t.Fatalf("got %v, want DataLoss for %s", err, key)
	}
}

func statusOf(t *testing.T, d *process.Daemon) (string, error) {
	out, err := exec.CommandContext(bounded(t), testkit.Sluice(t), "status", "--endpoint", d.Client).CombinedOutput()
	return string(out), err
}

func downloadSnapshot(ctx context.Context, client *clientv3.Client) error {
	stream, err := client.Snapshot(ctx)
	if err != nil {
		return err
	}
	return errors.Join(errOf(io.Copy(io.Discard, stream)), stream.Close())
}

func TestReadOfAChangedValueFencesAndRepairsItsMember(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t, noValueCache).start()
	d := c.Members[2]
	client := connect(t, "", d)
	eventually(t, func(ctx context.Context) error { return errOf(client.Defragment(ctx, d.Client)) })
	c.damage(d, changeValue)
	// The fence is raised before the response, so the client is told to retry.
	got, err := client.Get(bounded(t), "old/30", clientv3.WithSerializable())
	if err == nil && string(got.Kvs[0].Value) != c.keys["old/30"] {
		t.Fatalf("the member has served %q", got.Kvs[0].Value)
	}
	c.awaitLog(d, "fenced this member", 1)
	c.awaitLog(d, repairedLine, 1)
	c.verify()
	c.awaitLog(d, "no changed value is left", 1)
}
