package rows

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice/bench/compare"
	"sluice/bench/launch"
	"sluice/bench/load/builtin"
	"sluice/bench/process"
	"sluice/stages/wire"
)

// databaseBytesMax is when members start anew before the next cell, far from the default quota.
const databaseBytesMax = 800 << 20

// member describes one member that the cells of a workload share. fill may be nil.
func member(fill func(*compare.Trial), setups ...func(*process.Daemon) error) *compare.Cluster {
	return &compare.Cluster{
		Members: 1, Fill: fill, Kept: true, DatabaseBytesMax: databaseBytesMax,
		Prepare: func(_ launch.Server, c *launch.Cluster) error {
			d := c.Members[0]
			for _, f := range d.Extra {
				if pages, ok := strings.CutPrefix(f, "--listen-client-http-urls="); ok {
					d.Pages = pages
				}
			}
			for _, setup := range setups {
				if err := setup(d); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// newMember is like member, but each run has a new one.
func newMember(fill func(*compare.Trial)) *compare.Cluster {
	c := member(fill)
	c.Kept = false
	return c
}

// withTLS makes clients use TLS 1.3, and with mutual also certificates of their own.
func withTLS(mutual bool) func(*process.Daemon) error {
	return func(d *process.Daemon) error {
		config, flags, err := process.Certify(filepath.Join(filepath.Dir(d.Dir), "certificates"), mutual)
		d.TLS, d.Extra, d.Client = config, slices.Concat(d.Extra, flags), strings.Replace(d.Client, "http:", "https:", 1)
		return err
	}
}

// slowMember describes a member whose every sync takes longer.
func slowMember(delay time.Duration) *compare.Cluster {
	return member(func(t *compare.Trial) { t.Check(t.Targets[0].HurryTracer()) },
		func(d *process.Daemon) error { return d.DelaySyncs(context.Background(), delay) }) // it only tries strace once
}

// three describes three members that the cells of a workload share.
func (s settings) three(fill func(*compare.Trial)) *compare.Cluster {
	return &compare.Cluster{Members: 3, RTT: s.rtt, Fill: fill, Kept: true, DatabaseBytesMax: databaseBytesMax}
}

// The positions among a trial's targets.
const leader, follower = 0, 1

// at makes the cell call the leader, whichever that is before a run, or a member that follows.
func (c cell) at(role int) cell {
	c.Name += []string{leader: ", at the leader", follower: ", at a follower"}[role]
	return c.after(func(t *compare.Trial) {
		t.FindLeader()
		t.Targets = t.Targets[role : role+1]
	})
}

// filled returns a Fill that writes n keys with values of size bytes.
func filled(n, size int) func(*compare.Trial) {
	return func(t *compare.Trial) {
		put := &wire.PutRequest{Value: builtin.Noise(size)}
		putAll(t, 16, n, min(100, 40<<10/(size+64)), func(i int) *wire.PutRequest {
			put.Key = appendKey(put.Key[:0], i)
			return put
		})
	}
}
