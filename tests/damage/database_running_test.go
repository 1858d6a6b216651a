//go:build integration || long

package damage

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// The record that the tests in this file damage. It is the last one, so a commit rewrites its page.
const (
	targetKey      = "target"
	targetValue    = "value of the target"
	targetRevision = 32
)

// memberWithTarget returns a member that has just restarted, so that its values and events are only in the database.
func memberWithTarget(t *testing.T, flags ...string) (*process.Daemon, *clientv3.Client, []byte) {
	d, c := startDaemon(t, testkit.Sluice(t), append(flags, "--backend-batch-interval=1h")...)
	for i := range targetRevision - 2 {
		must(t, errorOf(c.Put(t.Context(), fmt.Sprint("key-", i), strings.Repeat("v", 400))))
	}
	must(t, errorOf(c.Put(t.Context(), targetKey, targetValue)))
	must(t, c.Close())
	must(t, d.Stop())
	content := usedPages(t, filepath.Join(d.Dir, databaseFile))
	if n := bytes.Count(content, []byte(targetValue)); n != 1 {
		t.Fatalf("the database has %d copies of the target", n)
	}
	must(t, d.Start(t.Context()))
	c = testkit.Connect(t, d)
	must(t, hashDatabase(t.Context(), c)) // commits the entries of the start
	return d, c, content
}

// liveDamage changes the database of a running member. at is the offset of the target's value.
type liveDamage struct {
	name  string
	apply func(f *os.File, at int64) error
}

func liveDamages() []liveDamage {
	page := int64(os.Getpagesize())
	return []liveDamage{
		{"record", func(f *os.File, at int64) error {
			return errorOf(f.WriteAt([]byte{byte(len(targetValue)) ^ 0x40}, at-1))
		}},
		{"zeroed page", func(f *os.File, at int64) error { return errorOf(f.WriteAt(make([]byte, page), at-at%page)) }},
		{"truncated", func(f *os.File, _ int64) error { return f.Truncate(2 * page) }},
		{"emptied", func(f *os.File, _ int64) error { return f.Truncate(0) }},
	}
}

func (l liveDamage) inflict(t *testing.T, d *process.Daemon, content []byte) {
	f, err := os.OpenFile(filepath.Join(d.Dir, databaseFile), os.O_RDWR, 0)
	must(t, err)
	must(t, l.apply(f, int64(bytes.Index(content, []byte(targetValue)))))
	must(t, f.Close())
}

// awaitDiagnosis waits until the member exits with the line that reports the damage.
func (l liveDamage) awaitDiagnosis(t *testing.T, d *process.Daemon) {
	select {
	case <-d.Exited():
	case <-time.After(20 * time.Second):
		must(t, d.Signal(syscall.SIGQUIT)) // adds the goroutines to the log
		<-d.Exited()
		t.Fatalf("the member is still running\n%s", d.Log())
	}
	got := classifyExit(d)
	if got.verdict != refused || !namesDatabase(got.detail, databaseFile) || strings.Contains(got.detail, `\n`) {
		t.Fatalf("%s: %s", got.verdict, got.detail)
	}
	if l.name == "record" && !strings.Contains(got.detail, fmt.Sprint("revision ", targetRevision)) {
		t.Errorf("no revision in %s", got.detail)
	}
}

func hashDatabase(ctx context.Context, c *clientv3.Client) error {
	return errorOf(pb.NewMaintenanceClient(c.ActiveConnection()).Hash(ctx, &pb.HashRequest{}))
}

// targetReaders returns the requests that read the target's page.
func targetReaders(ctx context.Context, c *clientv3.Client) map[string]func() error {
	equal := clientv3.Compare(clientv3.Value(targetKey), "=", targetValue)
	return map[string]func() error{
		"get":      func() error { return errorOf(c.Get(ctx, targetKey)) },
		"list":     func() error { return errorOf(c.Get(ctx, "", clientv3.WithPrefix())) },
		"read txn": func() error { return errorOf(c.Txn(ctx).If(equal).Commit()) },
		"hashkv":   func() error { return errorOf(c.HashKV(ctx, c.Endpoints()[0], 0)) },
		"stream": func() error {
			kv := pb.NewKVClient(c.ActiveConnection())
			stream, err := kv.RangeStream(ctx, &pb.RangeRequest{Key: []byte(targetKey)})
			if err != nil {
				return err
			}
			return errorOf(stream.Recv())
		},
		"snapshot": func() error {
			response, err := c.SnapshotWithVersion(ctx)
			if err != nil {
				return err
			}
			return errorOf(io.Copy(io.Discard, response.Snapshot))
		},
		"write txn": func() error { return errorOf(c.Txn(ctx).If(equal).Then(clientv3.OpPut("a", "b")).Commit()) },
		"delete":    func() error { return errorOf(c.Delete(ctx, targetKey, clientv3.WithPrevKV())) },
		"compact":   func() error { return errorOf(c.Compact(ctx, targetRevision, clientv3.WithCompactPhysical())) },
		"watch": func() error {
			if response := <-c.Watch(ctx, targetKey, clientv3.WithRev(2)); len(response.Events) == 0 {
				return io.EOF
			}
			return nil
		},
		"hash":       func() error { return hashDatabase(ctx, c) },
		"defragment": func() error { return errorOf(c.Defragment(ctx, c.Endpoints()[0])) },
		"commit": func() error {
			if _, err := c.Put(ctx, "a", "b"); err != nil {
				return err
			}
			return hashDatabase(ctx, c)
		},
	}
}

func TestDatabaseDamageUnderRunningMember(t *testing.T) {
	reads := []string{"get", "list", "read txn", "hashkv", "stream", "snapshot"}
	indirect := []string{"write txn", "delete", "compact", "watch"} // the client only sees the member stop
	opaque := []string{"hash", "defragment", "commit"}              // these do not decode records
	for i, damage := range liveDamages() {
		for j, request := range slices.Concat(reads, indirect, opaque) {
			if damage.name == "record" && slices.Contains(opaque, request) || !*full && (i+j)%3 != 0 {
				continue
			}
			t.Run(damage.name+"/"+request, func(t *testing.T) {
				t.Parallel()
				d, c, content := memberWithTarget(t, "--value-cache-bytes=1")
				damage.inflict(t, d, content)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				result := make(chan error, 1)
				go func() { result <- targetReaders(ctx, c)[request]() }()
				damage.awaitDiagnosis(t, d)
				direct := slices.Contains(reads, request)
				if !direct {
					cancel()
				}
				if err := <-result; err == nil || direct && status.Code(err) != codes.DataLoss {
					t.Errorf("the client got %v", err)
				}
			})
		}
	}
}
