//go:build long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestBC65(t *testing.T) {
	t.Parallel()
	dir := volume(t, 220)
	d := sluice(t)
	d.Dir = filepath.Join(dir, "data")
	start(t, d)
	s := attach(t, d)
	sure := s.fillVolume(t, 3*time.Second)
	d.Kill()
	if err := d.Start(t.Context()); err != nil && !errors.Is(err, process.ErrNotReady) {
		t.Fatal(err)
	}
	d.Kill()
	withRoom(t, d, dir, sure)
	sameInReference(t, d)
}

func TestBC66(t *testing.T) {
	t.Parallel()
	s := serve(t, "--quota-backend-bytes=4000000000")
	g := rand.New(rand.NewPCG(seed(t), 6))
	value := strings.Repeat("v", 10000)
	for i := range 60 {
		var ops []clientv3.Op
		for j := range 100 {
			ops = append(ops, clientv3.OpPut(fmt.Sprintf("k%05d", i*100+j), value))
		}
		if _, err := s.c.Txn(t.Context()).Then(ops...).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	d, err := s.c.Delete(t.Context(), "k0", clientv3.WithRange("k03000"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.c.Compact(t.Context(), d.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		want := read(t, s.Daemon)
		done := make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer close(done)
			_, _ = s.c.Defragment(ctx, s.c.Endpoints()[0])
		}()
		time.Sleep(time.Duration(g.IntN(60)) * time.Millisecond) // when the kill strikes
		s.Kill()
		cancel() // a call that had not connected yet would wait for the dead member
		<-done
		start(t, s.Daemon)
		s = attach(t, s.Daemon)
		if got := read(t, s.Daemon); got != want {
			t.Fatalf("revision %d hash %d, want %d %d", got.revision, got.hash, want.revision, want.hash)
		}
		left, _ := filepath.Glob(filepath.Join(s.Dir, "member", "snap", "db.tmp*"))
		if len(left) != 0 {
			t.Errorf("leftovers %v", left)
		}
	}
	before, err := s.c.Status(t.Context(), s.c.Endpoints()[0])
	if err != nil {
		t.Fatal(err)
	}
	w := s.c.Watch(within(t, time.Minute), "after")
	if _, err := s.c.Defragment(t.Context(), s.c.Endpoints()[0]); err != nil {
		t.Fatal(err)
	}
	after, err := s.c.Status(t.Context(), s.c.Endpoints()[0])
	if err != nil || after.DbSize >= before.DbSize {
		t.Errorf("size %d before, %d after: %v", before.DbSize, after.DbSize, err)
	}
	s.put(t, "after", "v")
	if r := <-w; len(r.Events) != 1 {
		t.Errorf("watch after a defragmentation: %v", r)
	}
	sameInReference(t, s.Daemon)
}
