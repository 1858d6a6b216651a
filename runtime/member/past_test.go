//go:build integration || long

package member

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	dto "github.com/prometheus/client_model/go"

	"sluice/stages/replicate/peer"
	"sluice/tracing/metrics"
)

// slowDatabases counts the databases that a member is sent, and takes each of them only once the test allows it.
type slowDatabases struct {
	peer.Databases
	came    atomic.Int32
	arrived chan struct{} // one each
	allowed chan struct{} // closed by the test
}

func (d *slowDatabases) SaveDB(index uint64, r io.Reader) (int64, error) {
	d.came.Add(1)
	d.arrived <- struct{}{}
	<-d.allowed
	return d.Databases.SaveDB(index, r)
}

func gauge(t *testing.T, g interface{ Write(*dto.Metric) error }) float64 {
	t.Helper()
	var m dto.Metric
	if err := g.Write(&m); err != nil {
		t.Fatal(err)
	}
	return m.GetGauge().GetValue() + m.GetCounter().GetValue()
}

// A member joins while much more is written than the log in memory may hold: it gets exactly one snapshot, whatever
// was written while that was on its way and being installed comes from the leader's segments, and the leader's memory
// stays bounded all along.
func TestJoinerGetsOneSnapshot(t *testing.T) {
	const bound, value = 64 << 10, 4 << 10
	bases := map[string]*slowDatabases{}
	change := func(c *Config) {
		c.LogBytes, c.CatchUpEntries, c.SnapshotCount, c.SegmentBytes = bound, 50, 100, 256<<10
		c.Metrics = metrics.New(false)
		d := &slowDatabases{arrived: make(chan struct{}, 100), allowed: make(chan struct{})}
		bases[c.Name] = d
		network := c.Network
		c.Network = func(n NetworkConfig) (Network, error) {
			d.Databases = n.Databases
			n.Databases = d
			return network(n)
		}
	}
	inClusterSized(t, costlySizes(), 3, change, func(t *testing.T, c *cluster) {
		l := c.leader()
		leader := c.members[l]
		own := leader.cfg.Metrics.Own
		most, written := 0.0, 0
		write := func(n int) {
			for range n {
				put(t, leader, fmt.Sprint("k", written%100), strings.Repeat("v", value))
				most = max(most, gauge(t, own.RaftLogBytes))
				written++
			}
		}
		write(200)
		i := c.admit(c.configs[0].Mailboxes, leader)
		base := bases[c.configs[i].Name]
		<-base.arrived
		write(500) // while it is on its way
		if got := gauge(t, own.RaftPastBytes); got < 300*value {
			t.Errorf("segments keep %.0f bytes for the joiner", got)
		}
		close(base.allowed)
		write(500) // while it is installed
		c.ready(i)
		c.same()
		if n := base.came.Load(); n != 1 {
			t.Errorf("%d snapshots were sent", n)
		}
		if got := gauge(t, own.RaftRereadBytes); got < 300*value {
			t.Errorf("%.0f bytes were read back", got)
		}
		if most > 3*bound {
			t.Errorf("%.0f bytes of the log were in memory, the bound is %d", most, bound)
		}
		for gauge(t, own.RaftPastBytes) > 20*bound { // what is needed no more goes with the next writes
			write(1)
		}
	})
}
