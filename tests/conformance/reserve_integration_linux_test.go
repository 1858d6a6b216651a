//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// fillKeys numbers the keys, so that a second fill overwrites none.
var fillKeys atomic.Int64

// fillToAlarm puts values of 1 MiB from several clients until each gets NOSPACE. It returns how many succeeded.
func (s *server) fillToAlarm(t *testing.T, clients int) int64 {
	t.Helper()
	ctx := within(t, 2*time.Minute)
	var attempts, stored atomic.Int64
	var writers sync.WaitGroup
	for range clients {
		writers.Go(func() {
			for n := attempts.Add(1); n < 1000 && ctx.Err() == nil; n = attempts.Add(1) {
				_, err := s.c.Put(ctx, fmt.Sprintf("big/%04d", fillKeys.Add(1)), fillValue)
				if errors.Is(err, rpctypes.ErrNoSpace) {
					return
				} else if err == nil {
					stored.Add(1)
				}
			}
			t.Errorf("no NOSPACE after %d puts", stored.Load())
		})
	}
	writers.Wait()
	if t.Failed() {
		t.Fatal(s.Log())
	}
	return stored.Load()
}

// checkLowSpace expects d to explain its alarm, and to stay ready for reads and deletes.
func checkLowSpace(t *testing.T, d *process.Daemon, volume string) {
	t.Helper()
	reason := "the " + volume + " volume has"
	awaitSuccess(t, func(context.Context) error {
		if status, body := probePage(t, d, "/health"); status == http.StatusOK || !strings.Contains(body, reason) {
			return fmt.Errorf("/health: %d %s\n%s", status, body, d.Log())
		}
		return nil
	})
	if status, body := probePage(t, d, "/readyz"); status != http.StatusOK || !strings.Contains(body, reason) {
		t.Errorf("/readyz: %d %s", status, body)
	}
	testkit.AwaitLog(t, d, "volume is running out of space")
}

// deleteAndCompact frees the pages of the large values.
func (s *server) deleteAndCompact(t *testing.T) {
	t.Helper()
	ctx := within(t, time.Minute)
	deleted, err := s.c.Delete(ctx, "big/", clientv3.WithPrefix())
	if err == nil {
		_, err = s.c.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (s *server) awaitWritable(t *testing.T) {
	t.Helper()
	awaitSuccess(t, func(ctx context.Context) error {
		if _, err := s.c.Put(ctx, "after", "v"); err != nil {
			_, health := probePage(t, s.Daemon, "/health")
			return fmt.Errorf("put: %w; /health: %s", err, health)
		}
		return nil
	})
}

func TestFillingVolumeRaisesNoSpaceAndRecovers(t *testing.T) {
	t.Parallel()
	d := sluice(t, quickElections()...)
	d.Dir = filepath.Join(volume(t, 64), "data")
	start(t, d)
	s, ctx := attach(t, d), within(t, 2*time.Minute)
	stored := s.fillToAlarm(t, 16)
	// If log segments caused the alarm, it ends when they are purged. Go on until the database fills the volume.
	for lowSince := time.Now(); time.Since(lowSince) < 3*time.Second && ctx.Err() == nil; {
		time.Sleep(50 * time.Millisecond)
		if _, health := probePage(t, d, "/health"); !strings.Contains(health, "the data volume has") {
			stored += s.fillToAlarm(t, 1)
			lowSince = time.Now()
		}
	}
	checkLowSpace(t, d, "data")
	// Of the 48 MiB above the reserve, log segments and replaced pages take a part that depends on the batches.
	if got := s.get(t, "big/", clientv3.WithPrefix(), clientv3.WithCountOnly()).Count; got != stored || got < 16 {
		t.Errorf("%d keys after %d puts", got, stored)
	}
	if _, err := s.c.Defragment(ctx, d.Client); err == nil || !strings.Contains(err.Error(), "not enough space") {
		t.Errorf("defragmentation without room for the copy: %v", err)
	}
	d.Kill()
	start(t, d)
	s = attach(t, d)
	s.deleteAndCompact(t)
	if _, err := s.c.Defragment(ctx, d.Client); err != nil {
		t.Fatal(err)
	}
	s.awaitWritable(t)
	s.put(t, "big/again", fillValue)
}
