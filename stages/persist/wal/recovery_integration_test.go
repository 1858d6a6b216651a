//go:build integration || long

package wal_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
)

func TestEveryDamageToAClosedLogIsHarmlessOrRefused(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	disk := fault.New()
	c := tracked(disk)
	c.SegmentBytes = 640
	w := create(t, c)
	w.AppendEntry(wire.NewEntry(raftpb.EntryNormal, 1, 1, nil))
	syncUpTo(t, w, 9)
	w.AppendEntry(wire.NewEntry(raftpb.EntryNormal, 2, 10, nil))
	w.AppendState(wal.HardState{Term: 2, Vote: 3, Commit: 9})
	must(t, w.Close())
	want, _ := inspect(t, disk, wal.Applied{})
	names, err := disk.List(walDir)
	if err != nil || len(names) < 4 || len(want.Entries) != 10 {
		t.Fatalf("files %v, %d entries, %v", names, len(want.Entries), err)
	}
	sameEntry := func(a, b *raftpb.Entry) bool { return bytes.Equal(wire.AppendEntry(nil, a), wire.AppendEntry(nil, b)) }
	var cases, refusals int
	try := func(name string, at int, damaged *fault.Disk) {
		cases++
		if got, damage := inspect(t, damaged, wal.Applied{}); damage != nil {
			refusals++
		} else if got.HardState != want.HardState || !slices.EqualFunc(got.Entries, want.Entries, sameEntry) {
			t.Errorf("%s %d: entries %s, state %+v", name, at, show(got.Entries), got.HardState)
		}
	}
	for _, name := range names {
		path := walDir + "/" + name
		for at := range min(used(disk, path), len(disk.Content(path))) {
			for bit := range 8 {
				try(name+" bit", at*8+bit, edited(disk, path, func(b []byte) []byte { b[at] ^= 1 << bit; return b }))
			}
			try(name+" truncated at", at, edited(disk, path, func(b []byte) []byte { return b[:at] }))
			try(name+" zeroed at", at, edited(disk, path, zeroing(at, at+512)))
		}
		without := disk.Kill()
		must(t, without.Remove(path))
		try(name+" removed", 0, without)
	}
	t.Logf("%d cases, %d refused", cases, refusals)
}

// Each life is written with or without tracking, as in upgrades and rollbacks, and ends at a random disk operation.
func TestPowerLossIsNeverTakenForDamage(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	errPower := errors.New("power loss")
	for seed := range uint64(4 * *crashRounds) {
		rng := rand.New(rand.NewPCG(seed, 1))
		disk := fault.New()
		create(t, tracked(disk)).Abandon()
		var acked uint64
		for life := range 5 {
			c, left := config(disk), rng.IntN(70)
			c.TrackSyncs = rng.IntN(4) > 0
			disk.Before(func(fault.Op) error {
				left--
				if left < 0 {
					return errPower
				}
				return nil
			})
			w, _, err := wal.Open(c, wal.Snapshot{})
			for err == nil {
				appendUpTo(w, w.LastIndex()+1+rng.Uint64N(4))
				sync := rng.IntN(4) > 0
				if _, err = w.Flush(sync); err == nil && sync {
					acked = w.LastIndex()
				}
			}
			if !errors.Is(err, errPower) {
				t.Fatalf("seed %d, life %d: %v", seed, life, err)
			}
			disk = disk.Kill()
			if rng.IntN(4) > 0 {
				disk = disk.Crash(rng)
			}
			got, damage := inspect(t, disk, wal.Applied{Index: acked, Term: 1})
			if err := checkEntries(got.Entries, acked); damage != nil || err != nil {
				t.Fatalf("seed %d, life %d: %v, %v", seed, life, damage, err)
			}
		}
	}
}
