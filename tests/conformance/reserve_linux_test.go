//go:build long

package conformance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestCompactionAloneEndsTheAlarm(t *testing.T) {
	t.Parallel()
	d := sluice(t, quickElections()...)
	d.Dir = filepath.Join(volume(t, 260), "data")
	start(t, d)
	s := attach(t, d)
	t.Logf("%d MiB stored", s.fillToAlarm(t, 64))
	s.deleteAndCompact(t)
	s.awaitWritable(t)
	sameInReference(t, d)
}

// occupy takes all the free space of a volume, as another program might, and returns the file.
func occupy(t *testing.T, dir string) string {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "other"))
	if err != nil {
		t.Fatal(err)
	}
	var state syscall.Statfs_t
	if err = syscall.Statfs(dir, &state); err == nil {
		err = syscall.Fallocate(int(f.Fd()), 0, 0, int64(state.Bavail)*int64(state.Bsize))
	}
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return f.Name()
}

// The log's volume is smaller than what is written, and than one regular segment.
func TestSmallLogVolumeIsReusedAndSurvivesAnotherProgram(t *testing.T) {
	t.Parallel()
	dir := volume(t, 48)
	s := serve(t, append(quickElections(), "--wal-dir="+dir)...)
	for range 60 {
		s.put(t, "big/k", fillValue)
	}
	s.put(t, "small", "v")
	awaitSuccess(t, func(context.Context) error { // else purging would free space again
		if segments, _ := filepath.Glob(dir + "/*.wal"); len(segments) > 2 {
			return fmt.Errorf("segments are not purged: %v", segments)
		}
		_, err := os.Stat(filepath.Join(dir, ".ballast.tmp"))
		return err
	})
	other := occupy(t, dir)
	checkLowSpace(t, s.Daemon, "log")
	if _, err := s.c.Put(within(t, time.Minute), "k", "v"); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("put: %v", err)
	}
	s.deleteAndCompact(t)
	if err := os.Remove(other); err != nil {
		t.Fatal(err)
	}
	s.awaitWritable(t)
}

// The leader is etcd, which knows nothing of its follower's volume.
func TestFollowerOnASmallVolumeFallsBehindAndCatchesUp(t *testing.T) {
	t.Parallel()
	program, dir := testkit.Sluice(t), volume(t, 64)
	c := describe(t, []string{need.Oracle(t).Etcd, program, program}, false, "--heartbeat-interval=50")
	c.Members[0].Extra = append(c.Members[0].Extra, "--election-timeout=500")
	small := c.Members[2]
	small.Dir = filepath.Join(dir, "data")
	for _, d := range c.Members[1:] {
		d.Extra = append([]string{"--election-timeout=5000", "--initial-election-tick-advance=false"}, d.Extra...)
	}
	ctx := within(t, 3*time.Minute)
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	s := attach(t, c.Members[0])
	for i := range 80 {
		s.put(t, fmt.Sprintf("big/%04d", i), fillValue)
	}
	testkit.AwaitLog(t, small, "volume is too full for the leader's entries")
	if status, body := probePage(t, small, "/livez"); status != http.StatusOK {
		t.Errorf("/livez: %d %s", status, body)
	}
	reader := connect(t, small)
	awaitSuccess(t, func(context.Context) error { // the follower can find room for a few more entries at first
		if _, err := reader.Get(ctx, "big/0001", clientv3.WithSerializable()); err == nil {
			return errors.New("the follower serves stale reads although it has a leader")
		}
		return nil
	})
	enlarge(t, dir)
	attach(t, small).awaitWritable(t)
	sameHashes(ctx, t, c)
}

func TestFollowerWithoutSpaceStaysDiagnosableAcrossARestart(t *testing.T) {
	t.Parallel()
	program, dir := testkit.Sluice(t), volume(t, 64)
	c, ctx := describe(t, []string{program, program, program}, false, quickElections()...), within(t, 3*time.Minute)
	small := c.Members[2]
	small.Dir = filepath.Join(dir, "data")
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	attach(t, small).put(t, "k", "v")
	stopped(t, small)
	s := attach(t, c.Members[0])
	awaitSuccess(t, func(ctx context.Context) error {
		_, err := s.c.Put(ctx, "big/k", fillValue)
		return err
	})
	other := occupy(t, dir)
	info, err := os.Stat(other)
	if err == nil {
		err = errors.Join(os.Truncate(other, info.Size()-3<<20), small.Spawn())
	}
	if err != nil {
		t.Fatal(err)
	}
	if r, err := connect(t, small).HashKV(ctx, small.Client, 0); err != nil || r.Header.Revision < 2 {
		t.Fatalf("hash: %v, %v\n%s", r, err, small.Log())
	}
	if status, body := probePage(t, small, "/readyz"); status == http.StatusOK || !strings.Contains(body, "NOSPACE") {
		t.Errorf("/readyz: %d %s", status, body)
	}
	if err := errors.Join(os.Remove(other), c.Await(ctx)); err != nil {
		t.Fatal(err)
	}
	s.awaitWritable(t)
	sameHashes(ctx, t, c)
}
