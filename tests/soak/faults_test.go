//go:build integration || long

package soak

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"sluice/bench/process"
)

// fault disturbs the cluster, and ends the disturbance.
type fault struct {
	name     string
	restarts bool // so the survivor cannot be its target
	run      func(*disturber, *process.Daemon) error
}

var faults = []fault{
	{"kill", true, func(d *disturber, m *process.Daemon) error { return d.kill(m) }},
	{"kill of two members", true, func(d *disturber, _ *process.Daemon) error { return d.kill(d.Members[1:]...) }},
	{"graceful restart", true, func(_ *disturber, m *process.Daemon) error { return errors.Join(m.Stop(), m.Spawn()) }},
	{"emptied disk", true, (*disturber).emptyDisk},
	{"emptied disk", true, (*disturber).emptyDisk}, // twice, because a new member ID is the likeliest cause of a leak
	{"damaged database", true, (*disturber).damage},
	{"freeze", false, (*disturber).freeze},
	{"blocked peer port", false, func(d *disturber, m *process.Daemon) error { return d.block(m) }},
	{"partition of all", false, func(d *disturber, _ *process.Daemon) error { return d.block(d.Members...) }},
	{"defragmentation", false, (*disturber).defragment},
}

// disturber runs all faults in a random order, again and again.
type disturber struct {
	*site
	rng     *rand.Rand
	pending []int // indexes of faults

	emptied, damaged int // disks and databases so far
}

// next transfers the leadership to the next fault's target or to the survivor, and runs the fault.
func (d *disturber) next() error {
	if len(d.pending) == 0 {
		d.pending = d.rng.Perm(len(faults))
	}
	f, targets := faults[d.pending[0]], d.Members
	d.pending = d.pending[1:]
	if f.restarts {
		targets = targets[1:]
	}
	target := d.pick(targets...)
	leader := d.pick(target, d.survivor)
	d.t.Logf("%s fault: %s (target %s, leader %s)", time.Now().Format(time.TimeOnly), f.name, target.Name, leader.Name)
	return errors.Join(d.makeLeader(leader), f.run(d, target))
}

// assignRole makes the survivor a follower in every third window, and the leader in the others. A leader needs about a
// seventh more memory, so the quarters of the run are comparable only with the same share of each role.
func (d *disturber) assignRole(window int) error {
	if window%3 == 0 {
		return d.makeLeader(d.Members[1])
	}
	return d.makeLeader(d.survivor)
}

func (d *disturber) pick(from ...*process.Daemon) *process.Daemon { return from[d.rng.IntN(len(from))] }

// pause is the duration of a disturbance: 2 to 17 seconds by default.
func (d *disturber) pause() {
	time.Sleep(2*time.Second + time.Duration(d.rng.Int64N(int64(*interval/8))))
}

func (d *disturber) makeLeader(m *process.Daemon) error {
	return d.retry(func(ctx context.Context) error {
		status, err := d.root[m].Status(ctx, m.Client)
		if err != nil || status.Leader == status.Header.MemberId {
			return err
		}
		leader, err := d.Leader(ctx)
		if err != nil {
			return err
		}
		return errOf(d.root[leader].MoveLeader(ctx, status.Header.MemberId))
	})
}

func (d *disturber) kill(members ...*process.Daemon) (err error) {
	for _, m := range members {
		m.Kill()
	}
	d.pause()
	for _, m := range members {
		err = errors.Join(err, m.Spawn())
	}
	return err
}

func (d *disturber) emptyDisk(m *process.Daemon) error {
	m.Kill()
	d.pause()
	d.emptied++
	return errors.Join(os.RemoveAll(m.Dir), m.Spawn())
}

// damage zeroes the ledger's pages. After the repair, it deletes the old database, as an operator must.
func (d *disturber) damage(m *process.Daemon) error {
	m.Kill()
	d.damaged++
	path := filepath.Join(m.Dir, "member", "snap", "db")
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for page := range slices.Chunk(data, os.Getpagesize()) {
		if bytes.Contains(page, []byte(ledgerPrefix)) {
			clear(page)
		}
	}
	if err := errors.Join(os.WriteFile(path, data, 0o600), m.Spawn(), d.awaitVoters()); err != nil {
		return fmt.Errorf("repair %s: %w", m.Name, err)
	}
	return d.retry(func(context.Context) error { return os.Remove(path + ".before-repair") })
}

func (d *disturber) freeze(m *process.Daemon) error {
	err := m.Signal(syscall.SIGSTOP)
	d.pause()
	return errors.Join(err, m.Signal(syscall.SIGCONT))
}

// block stops all bytes on the connections to the members' peer ports.
func (d *disturber) block(members ...*process.Daemon) error {
	for _, m := range members {
		d.Links.Cut("", m.Name)
	}
	d.pause()
	d.Links.Heal()
	return nil
}

func (d *disturber) defragment(m *process.Daemon) error {
	return d.retry(func(ctx context.Context) error { return errOf(d.root[m].Defragment(ctx, m.Client)) })
}

// verifyRecoveries requires a fault behind each repair and each new member ID. Otherwise they could hide lost data.
func (d *disturber) verifyRecoveries(ids int) error {
	var repairs, mismatches int
	for _, m := range d.Members {
		log, err := os.ReadFile(m.Output.Name())
		if err != nil {
			return err
		}
		repairs += bytes.Count(log, []byte("repaired the database"))
		mismatches += bytes.Count(log, []byte("scrub found a mismatch"))
	}
	if repairs != d.damaged || ids != len(d.Members)+d.emptied || mismatches > 0 {
		return fmt.Errorf("%d repairs for %d damaged databases, %d IDs for %d emptied disks, and %d scrub mismatches",
			repairs, d.damaged, ids, d.emptied, mismatches)
	}
	return nil
}
