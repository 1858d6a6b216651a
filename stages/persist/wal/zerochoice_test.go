package wal_test

import (
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
)

// growingLog is a log in virtual time with Prepare beside it.
type growingLog struct {
	*wal.WAL
	zeroed sum
	index  uint64
	// syncTime is how long the log takes each of its syncs to last.
	syncTime time.Duration
}

func newGrowingLog(t *testing.T, segmentBytes int64, syncTime time.Duration) *growingLog {
	t.Helper()
	g, c, now := &growingLog{syncTime: syncTime}, config(fault.New()), int64(0)
	c.SegmentBytes, c.Zeroed = segmentBytes, &g.zeroed
	c.Clock = func() int64 { now += int64(g.syncTime); return now }
	g.WAL = create(t, c)
	t.Cleanup(g.Abandon)
	go func() { _ = g.Prepare(t.Context()) }() // ends with the test
	return g
}

// grow appends so many bytes at 5 MB/s. It returns the zeros written meanwhile, and the most between two writes.
func (g *growingLog) grow(t *testing.T, bytes, each int) (zeros, burst int) {
	t.Helper()
	for range bytes / each {
		before := g.zeroed
		g.index++
		g.AppendEntry(wire.NewEntry(raftpb.EntryNormal, 1, g.index, make([]byte, each)))
		flush(t, g.WAL, true)
		time.Sleep(time.Duration(each) * 200)
		synctest.Wait()
		zeros, burst = zeros+int(g.zeroed-before), max(burst, int(g.zeroed-before))
	}
	return zeros, burst
}

func TestZerosAreWrittenOnlyWhereTheyAreWorthTheirBytes(t *testing.T) {
	const local, network, size = 200 * time.Microsecond, time.Millisecond, 3 << 20
	for name, c := range map[string]struct {
		syncTime time.Duration
		each     int
		want     bool
	}{
		"small writes to a fast disk":       {local, 1 << 10, true},
		"medium writes to a fast disk":      {local, 6 << 10, false},
		"medium writes to a network volume": {network, 6 << 10, true},
		"large writes to a network volume":  {network, 64 << 10, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				g := newGrowingLog(t, 16<<20, c.syncTime)
				g.grow(t, size, c.each) // the first zeros are written before anything is known
				zeros, _ := g.grow(t, size, c.each)
				if c.want && zeros < size*9/10 || !c.want && zeros > 0 {
					t.Errorf("%d bytes of zeros for %d bytes of entries", zeros, size)
				}
			})
		})
	}
}

func TestZerosResumeSoonAfterLargeWritesAndThenFollowTheLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g := newGrowingLog(t, 16<<20, time.Millisecond)
		g.grow(t, 6<<20, 64<<10)
		if zeros, _ := g.grow(t, 1<<20, 16<<10); zeros < 1<<20 {
			t.Errorf("%d bytes of zeros within the first MiB of smaller writes", zeros)
		}
		const size = 4 << 20
		if zeros, burst := g.grow(t, size, 16<<10); zeros < size*9/10 || burst > 300<<10 {
			t.Errorf("%d bytes of zeros for %d bytes of entries, up to %d at once", zeros, size, burst)
		}
	})
}

func TestZerosResumeWhenAFastDiskStaysSlow(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g := newGrowingLog(t, 16<<20, 200*time.Microsecond)
		g.grow(t, 3<<20, 6<<10)
		g.syncTime = time.Millisecond
		if zeros, _ := g.grow(t, 512<<10, 6<<10); zeros > 0 {
			t.Errorf("%d bytes of zeros after a few slow syncs", zeros)
		}
		if zeros, _ := g.grow(t, 1<<20, 6<<10); zeros == 0 {
			t.Error("no zeros after many slow syncs")
		}
	})
}

func TestTheNextSegmentHasZerosBeforeItIsNeeded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const segment = 8 << 20
		g := newGrowingLog(t, segment, time.Millisecond)
		if zeros, _ := g.grow(t, segment-1<<20, 16<<10); zeros <= segment || g.Segments() != 1 {
			t.Errorf("%d bytes of zeros for %d segments of %d", zeros, g.Segments(), segment)
		}
	})
}
