package backend

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	bolt "go.etcd.io/bbolt"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const (
	churnQuota = 24 << 20
	churnKeys  = 100
)

// testVolume has a settable amount of free space.
type testVolume struct{ free atomic.Int64 }

var errTestVolumeFull = errors.New("volume is full")

func (v *testVolume) CheckCopy(bytes int64) error {
	if bytes > v.free.Load() {
		return errTestVolumeFull
	}
	return nil
}

// churner rewrites about 1 MB of live data, as a client that compacts after each round does.
type churner struct {
	*running
	round  int64
	volume testVolume
}

func startChurner(t *testing.T, cfg Config, free int64) *churner {
	c := &churner{}
	c.volume.free.Store(free)
	cfg.Volume, cfg.UnsafeNoFsync = &c.volume, true
	if cfg.Path == "" {
		cfg.Path = dbPath(t)
	}
	c.running = start(t, cfg)
	c.churn(4)
	return c
}

func (c *churner) churn(rounds int) {
	for range rounds {
		c.round++
		for i := range int64(churnKeys) {
			c.Writer().Put(Key, revKey(c.round, i), bytes.Repeat([]byte{byte(c.round)}, 10_000))
			c.Writer().Delete(Key, revKey(c.round-1, i))
		}
		c.seal(uint64(c.round))
		if err := c.Flushed(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
		synctest.Wait()
	}
}

// snapshot returns an evictable stream and its bytes.
func (c *churner) snapshot() (*SnapshotStream, []byte) {
	c.t.Helper()
	end := c.serve(uint64(c.round))
	s, err := c.Snapshot(c.t.Context())
	end()
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = s.Close() })
	return s, streamBytes(c.t, s)
}

func streamBytes(t testing.TB, s *SnapshotStream) []byte {
	t.Helper()
	var out bytes.Buffer
	if n, err := s.WriteTo(&out); err != nil || n != s.Size {
		t.Fatalf("read %d of %d bytes: %v", n, s.Size, err)
	}
	return out.Bytes()
}

// download starts a reading of s that advances only when the test reads from the result.
func download(t *testing.T, s *SnapshotStream) io.Reader {
	r, w := io.Pipe()
	t.Cleanup(func() { _ = r.Close() })
	go func() {
		_, err := s.WriteTo(w)
		w.CloseWithError(err)
	}()
	return r
}

func TestStreamDoesNotChangeWhileFreePagesAreReused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startChurner(t, Config{}, 1<<40)
		s, first := c.snapshot()
		c.churn(2)
		if !bytes.Equal(streamBytes(t, s), first) {
			t.Error("two readings of one stream differ")
		}
		checkWithBolt(t, first)
	})
}

// checkWithBolt runs bbolt's own consistency check on a database.
func checkWithBolt(t *testing.T, database []byte) {
	t.Helper()
	path := dbPath(t)
	if err := os.WriteFile(path, database, fileMode); err != nil {
		t.Fatal(err)
	}
	if _, err := IndexOf(path); err != nil {
		t.Fatal(err)
	}
	db, err := bolt.Open(path, fileMode, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.View(func(tx *bolt.Tx) (err error) {
		for problem := range tx.Check() {
			err = errors.Join(err, problem)
		}
		return err
	})
	if err = errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestStreamKeepsAStoredFreelist(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startChurner(t, Config{}, 1<<40)
		c.shutInOrder()
		db, err := bolt.Open(c.cfg.Path, fileMode, nil) // stores the freelist
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		c.running = start(t, c.cfg)
		_, database := c.snapshot()
		checkWithBolt(t, database)
	})
}

func TestStalledStreamCompletesWithoutFillingTheDatabase(t *testing.T) {
	for name, limits := range map[string]struct{ quota, free int64 }{
		"quota":  {churnQuota, 1 << 40},
		"volume": {0, spillMarginBytes + churnQuota},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startChurner(t, Config{QuotaBytes: limits.quota}, limits.free)
				s, want := c.snapshot()
				stalled := download(t, s)
				if s.Outdated() {
					t.Error("outdated before any write")
				}
				c.churn(25)
				wait.Advance(time.Hour)
				if total, _ := c.Size(); total > churnQuota*2/3 || !s.Outdated() {
					t.Errorf("the database has %d bytes; outdated: %t", total, s.Outdated())
				}
				if got, err := io.ReadAll(stalled); err != nil || !bytes.Equal(got, want) {
					t.Errorf("got %d of %d bytes: %v", len(got), len(want), err)
				}
			})
		})
	}
}

func TestStalledStreamDoesNotBlockARemap(t *testing.T) {
	for name, free := range map[string]int64{"room for a copy": 1 << 40, "no room": 0} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startChurner(t, Config{MappingBytes: 1}, free)
				s, want := c.snapshot()
				stalled := download(t, s)
				c.Writer().Put(Lease, []byte("large"), make([]byte, c.file.mapped))
				c.seal(uint64(c.round))
				if err := c.Flushed(t.Context()); err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(stalled)
				if free == 0 && !errors.Is(err, errStalled) || free > 0 && !bytes.Equal(got, want) {
					t.Errorf("got %d of %d bytes: %v", len(got), len(want), err)
				}
			})
		})
	}
}

func TestWithoutRoomForACopyOnlyAStalledStreamEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startChurner(t, Config{QuotaBytes: churnQuota}, spillMarginBytes)
		stalled, _ := c.snapshot()
		s, want := c.snapshot()
		slow := download(t, s)
		var got bytes.Buffer
		for range 20 {
			c.churn(1)
			wait.Advance(stallTimeout / 2)
			if _, err := io.CopyN(&got, slow, streamChunkBytes); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := stalled.WriteTo(io.Discard); !errors.Is(err, errStalled) {
			t.Errorf("the stalled stream: %v", err)
		}
		if _, err := got.ReadFrom(slow); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("the slow stream has %d of %d bytes: %v", got.Len(), len(want), err)
		}
	})
}

func TestCopyOfAStreamIsDroppedWhenTheVolumeFills(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startChurner(t, Config{QuotaBytes: churnQuota}, 1<<40)
		s, _ := c.snapshot()
		c.churn(10)
		c.volume.free.Store(0)
		wait.Advance(time.Second)
		if _, err := s.WriteTo(io.Discard); !errors.Is(err, errTestVolumeFull) {
			t.Errorf("got %v", err)
		}
	})
}
