//go:build integration || long

package conformance

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// sameHashes writes through every member and compares what all of them hold.
func sameHashes(ctx context.Context, t *testing.T, c *process.Cluster) {
	t.Helper()
	for _, d := range c.Members {
		cli := connect(t, d)
		if _, err := cli.Put(ctx, "through", d.Name); err != nil {
			t.Fatalf("put through %s: %v", d.Name, err)
		}
		_ = cli.Close()
	}
	testkit.SameHashes(ctx, t, c.Members...)
}

// state is what a data directory holds, as clients see it.
type state struct {
	revision, compact int64
	hash              uint32
	keys              string // every key with value and revisions
	leases            string
}

func read(t *testing.T, d *process.Daemon) state {
	t.Helper()
	ctx := within(t, time.Minute)
	c := connect(t, d)
	h, err := c.HashKV(ctx, c.Endpoints()[0], 0)
	if err != nil {
		t.Fatal(err)
	}
	r, err := c.Get(ctx, "\x00", clientv3.WithFromKey())
	if err != nil {
		t.Fatal(err)
	}
	s := state{revision: r.Header.Revision, compact: h.CompactRevision, hash: h.Hash}
	var b strings.Builder
	for _, kv := range r.Kvs {
		fmt.Fprintf(&b, "%q %d %d %d %d %d\n", kv.Key, len(kv.Value), kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
	}
	s.keys = b.String()
	ls, err := c.Leases(ctx)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, l := range ls.Leases {
		ttl, err := c.TimeToLive(ctx, l.ID, clientv3.WithAttachedKeys())
		if err != nil {
			t.Fatal(err)
		}
		n += len(ttl.Keys)
	}
	s.leases = fmt.Sprintf("%d leases with %d keys", len(ls.Leases), n)
	return s
}

// copyTree copies a data directory as it stands, for faults to be planted in the copy.
func copyTree(t *testing.T, from, to string) {
	t.Helper()
	err := filepath.WalkDir(from, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(from, path)
		target := filepath.Join(to, rel)
		if e.IsDir() {
			return os.MkdirAll(target, 0o700)
		}
		if e.Type()&os.ModeSymlink != 0 {
			return nil // admin.sock, which a process that was killed leaves, is no data
		}
		in, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = in.Close() }()
		out, err := os.OpenFile(target, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
		if err != nil {
			return err
		}
		if _, err := io.Copy(out, in); err != nil {
			return err
		}
		return out.Close()
	})
	if err != nil {
		t.Fatal(err)
	}
}

var fillValue = strings.Repeat("v", 1<<20)

// progress counts the requests of a load.
type progress struct {
	done atomic.Int64
	mu   sync.Mutex // guards lost
	lost []string
}

func (p *progress) failed(what string, err error) {
	p.mu.Lock()
	p.lost = append(p.lost, what+": "+err.Error())
	p.mu.Unlock()
}

// await returns when n more requests are done.
func (p *progress) await(ctx context.Context, t *testing.T, n int64, what string) {
	t.Helper()
	want := p.done.Load() + n
	for p.done.Load() < want {
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s: %d of %d requests done", what, p.done.Load(), want)
		}
	}
}
