package archive

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/workers/announce"
	"sluice/stages/wire"
)

var start = time.Unix(1e9, 0)

func TestOneMemberIsChosen(t *testing.T) {
	type peers = map[uint64]announce.Archive
	for name, c := range map[string]struct {
		leader         uint64
		peers          peers
		fenced         bool
		atOnce, atLast bool
	}{
		"the leader":                    {leader: 2, peers: peers{1: {}, 3: {}}, atOnce: true, atLast: true},
		"a fenced leader":               {leader: 2, fenced: true},
		"a follower":                    {leader: 3, peers: peers{3: {}}},
		"the leader does not archive":   {leader: 1, peers: peers{3: {}}, atLast: true},
		"and a lower ID does":           {leader: 3, peers: peers{1: {}}},
		"the leader fails":              {leader: 3, peers: peers{3: {Failing: true}}, atLast: true},
		"the leader and lower IDs fail": {leader: 3, peers: peers{1: {Failing: true}, 3: {Failing: true}}, atLast: true},
		"no leader":                     {peers: peers{3: {}}, atLast: true},
	} {
		member := core{id: 2, election: time.Second, backlog: backlog{marks: []mark{{}}}}
		in := cluster{now: start, leader: c.leader, peers: c.peers, ready: true, fenced: c.fenced}
		member.step(in)
		atOnce := member.active
		in.now = start.Add(2 * time.Second)
		member.step(in)
		if atOnce != c.atOnce || member.active != c.atLast {
			t.Errorf("%s: chosen at once %t, at last %t", name, atOnce, member.active)
		}
	}
}

func TestFollowerAdoptsTheNewestHistoryAndForgetsWhatIsArchived(t *testing.T) {
	c := core{id: 2, history: "b"}
	for i := range uint64(5) {
		c.observe([]mark{{index: i + 1, changed: i + 1, time: start.Add(time.Duration(i) * time.Second)}})
	}
	c.step(cluster{leader: 1, ready: true, peers: map[uint64]announce.Archive{
		1: {History: "c", Index: 3}, 3: {History: "a", Index: 5},
	}})
	want := announce.Archive{History: "c", Index: 3, Lag: 7 * time.Second}
	got := c.status(start.Add(10 * time.Second))
	want.Keeps = got.Keeps
	if got != want || len(c.marks) != 2 {
		t.Errorf("status %+v, with %d marks", got, len(c.marks))
	}
}

func TestMarksAreBounded(t *testing.T) {
	var c core
	const n = 10 * marksMax
	for i := range uint64(n) {
		c.observe([]mark{{index: i + 1, changed: i + 1}})
	}
	if len(c.marks) > marksMax || c.marks[0].index != 1 || c.newest().index != n {
		t.Errorf("%d marks from %d to %d", len(c.marks), c.marks[0].index, c.newest().index)
	}
}

func TestLongBacklogIsThinnedEvenly(t *testing.T) {
	var c core
	const n, entryBytes, pause = 15 * marksMax, 1000, 10 * time.Millisecond
	var began time.Time
	for i := range int64(n) {
		c.observe([]mark{{
			index: uint64(i + 1), changed: uint64(i + 1), bytes: i * entryBytes, time: began.Add(time.Duration(i) * pause),
		}})
	}
	for i, m := range c.marks[1:] {
		if before := c.marks[i]; m.bytes-before.bytes > objectBytes || m.time.Sub(before.time) > 2*time.Second {
			t.Fatalf("entries %d to %d are one group", before.index+1, m.index)
		}
	}
}

func TestLongChainGetsANewBase(t *testing.T) {
	for name, c := range map[string]struct {
		segments        int
		bytes, database int64
		want            bool
	}{
		"short":                    {segments: chainSegmentsMin - 1, bytes: chainBytesMin - 1},
		"many segments":            {segments: chainSegmentsMin, want: true},
		"few for this database":    {segments: chainSegmentsMin, database: 1 << 30},
		"many for any database":    {segments: chainSegmentsMax, database: 1 << 40, want: true},
		"much log":                 {segments: 1, bytes: chainBytesMin, want: true},
		"little for this database": {segments: 1, bytes: chainBytesMin, database: chainBytesMin},
	} {
		member := core{backlog: backlog{marks: []mark{{}}}}
		member.cursor.Index, member.segments, member.bytes = 1, c.segments, c.bytes
		if got := member.baseDue(cluster{now: start, databaseBytes: c.database}); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestBaseIsCompletedOnlyOnceTheLogHasReachedIt(t *testing.T) {
	c := core{}
	c.pinnedIndex, c.stagedAt, c.cursor.Index = 20, start, 19
	if c.manifestDue(start) || !c.manifestDue(start.Add(2*stagedMax)) {
		t.Error("the base does not wait for the log, or waits for ever")
	}
	c.cursor.Index = 20
	if !c.manifestDue(start) {
		t.Error("the base waits for later entries")
	}
}

func TestNothingIsPrunedDuringAMismatch(t *testing.T) {
	c := core{id: 1, keep: time.Hour, backlog: backlog{marks: []mark{{}}, archived: 1}}
	c.claim.at, c.ages = start, ages{Running: time.Hour, Bases: []announce.BaseAge{{Index: 1}}}
	in := cluster{now: start, leader: 1, ready: true, suspect: true}
	during := c.step(in).prune != 0
	in.suspect = false
	if after := c.step(in).prune != 0; during || !after {
		t.Errorf("pruned during it %t, after it %t", during, after)
	}
}

func TestFeedKeepsTheLastMarkAndForgetsTermsBeforeASnapshot(t *testing.T) {
	f := NewFeed()
	f.resume(Log{Index: 4, Term: 1, Revision: 1})
	last := func() mark {
		marks, err := f.box.Receiver().TryReceive(nil)
		must(t, err)
		return marks[len(marks)-1]
	}
	const end = 3 * marksQueued
	for i := uint64(5); i <= end; i++ {
		f.Applied(wire.NewEntry(raftpb.EntryNormal, 2, i, nil), int64(i), true)
	}
	if m := last(); m.index != end || !slices.Equal(m.terms, []wire.TermRun{{Index: 4, Term: 1}, {Index: 5, Term: 2}}) {
		t.Errorf("after an overflow: %+v", m)
	}
	f.Applied(wire.NewEntry(raftpb.EntryNormal, 3, 2*end, nil), end, true)
	m := last()
	if _, known := termsAfter(format.Position{Index: end, Term: 2}, m.terms); known || m.changed != 2*end {
		t.Errorf("after a snapshot: %+v", m)
	}
}

func TestHungUploaderLosesItsPrecedence(t *testing.T) {
	c := core{id: 1, history: "h", backlog: backlog{marks: []mark{{index: 2, changed: 2}}}}
	in := cluster{now: start, leader: 1, ready: true}
	hangs := func(job string, started bool) {
		t.Helper()
		early, late := c.status(in.now.Add(hungAfter/2)), c.status(in.now.Add(hungAfter))
		if !started || early.Failing || !late.Failing || late.Error == "" {
			t.Errorf("%s: started %t, first %+v, then %+v", job, started, early, late)
		}
	}
	hangs("survey", c.step(in).survey)
	in.now = start.Add(2 * hungAfter)
	end := format.Position{Index: 1}
	c.surveyed(in.now, survey{history: "h", end: format.Point{Position: end}, cursor: end}, nil)
	if c.status(in.now).Failing {
		t.Error("still failing after the store has responded")
	}
	hangs("segment", c.step(in).segment != nil)
}
