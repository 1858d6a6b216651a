package lineage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/start/retired"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/buckets"
)

// start describes one start of a sole member.
type start struct {
	created, unused bool
	serves          bool // otherwise it ends before it has served
}

// run starts the member in dir, and returns how long it waited before it served.
func (s start) run(t *testing.T, dir string) time.Duration {
	t.Helper()
	db := buckets.New()
	set, err := members.Load(db, db, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := set.Apply(members.Add(members.Member{ID: 1, PeerURLs: []string{"http://m1.test:2380"}})); err != nil {
		t.Fatal(err)
	}
	k, err := Open(worker.Env{ID: 1, Log: zap.NewNop(), Election: time.Second}, Config{
		Place: Place{SnapDir: dir, MemberID: 1, ClusterID: 2}, Created: s.created, Unused: s.unused, Members: set.Table,
	})
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if s.serves {
		if err := errors.Join(k.Announce(t.Context()), k.store()); err != nil {
			t.Fatal(err)
		}
	}
	return time.Since(began)
}

func TestSoleMemberListensForItsFormerClusterUntilItsNewDirectoryHasServed(t *testing.T) {
	restart := start{serves: true}
	for name, c := range map[string]struct {
		starts []start
		want   time.Duration // of the last start
	}{
		"a first start":                   {[]start{{created: true, unused: true, serves: true}}, listenFor},
		"a restore":                       {[]start{{unused: true, serves: true}}, listenFor},
		"after an unfinished first start": {[]start{{created: true, unused: true}, restart}, listenFor},
		"after an unfinished restore":     {[]start{{unused: true}, {}, restart}, listenFor},
		"after it has served":             {[]start{{created: true, unused: true, serves: true}, restart}, 0},
		"an upgrade from etcd":            {[]start{restart}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				var waited time.Duration
				for _, s := range c.starts {
					waited = s.run(t, dir)
				}
				if waited != c.want {
					t.Errorf("it waited %v before it served, want %v", waited, c.want)
				}
			})
		})
	}
}

func TestOnlyAListedSurvivorOfTheFirstClusterStopsWrites(t *testing.T) {
	type records = map[uint64]directoryID
	for name, c := range map[string]struct {
		own   records // apart from that of member 1 itself
		peer  claim
		stops bool
	}{
		"a survivor":                {records{2: 20}, claim{Member: 3, Served: records{1: 11, 2: 21, 3: 31}}, true},
		"an unlisted survivor":      {records{2: 20}, claim{Member: 4, Served: records{1: 11, 4: 31}}, false},
		"a stray second cluster":    {records{2: 20, 3: 30}, claim{Member: 3, Served: records{3: 31}}, false},
		"from before a restore":     {records{2: 20, 3: 30}, claim{Member: 3, Served: records{1: 11, 3: 31}}, false},
		"one that has never served": {records{2: 20}, claim{Member: 3, Served: records{1: 11}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			k := openAmongThree(t, c.own)
			c.peer.Directory = 31
			if k.Admit(c.peer.Member, c.peer.encode()) || (k.Superseded() != nil) != c.stops {
				t.Errorf("got %v, want a refusal of the peer, and of writes: %t", k.Superseded(), c.stops)
			}
		})
	}
}

// Member 2 never ran in the first cluster, so nothing refuses it. Its log can contradict the survivor's before member 3,
// which has lost its data, has connected.
func TestASurvivorKeepsItsDirectoryAfterAContradictionWithASecondCluster(t *testing.T) {
	for name, c := range map[string]struct {
		directory directoryID // of member 3
		survives  bool
	}{"it has bootstrapped again": {31, true}, "it has its directory": {30, false}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				k := openAmongThree(t, map[uint64]directoryID{3: 30})
				time.AfterFunc(300*time.Millisecond, func() { k.Admit(3, claim{Member: 3, Directory: c.directory}.encode()) })
				directory := retired.Directory{SnapDir: k.cfg.SnapDir, MemberID: 1, ClusterID: 2}
				contradicted := func(context.Context) error { return replicate.ErrContradicted }
				err := directory.IfRolledBack(contradicted, k.ExplainContradiction, nil)(t.Context())
				named := strings.Contains(err.Error(), "two clusters have the same ID")
				if mark := directory.Reason(); named != c.survives || (mark == nil) != c.survives {
					t.Errorf("the member ends with %q, and has the mark %v", err, mark)
				}
			})
		})
	}
}

// openAmongThree opens the records of member 1, which has served and follows a leader.
func openAmongThree(t *testing.T, others map[uint64]directoryID) *Keeper {
	t.Helper()
	db := buckets.New()
	set, err := members.Load(db, db, 1, 1)
	for id := uint64(1); id <= 3 && err == nil; id++ {
		err = set.Apply(members.Add(members.Member{ID: id, PeerURLs: []string{fmt.Sprintf("http://m%d.test:1", id)}}))
	}
	place := Place{SnapDir: t.TempDir(), MemberID: 1, ClusterID: 2}
	stored := place.file(10)
	stored.Served = others
	stored.Served[1] = 10
	if err := errors.Join(err, place.write(stored)); err != nil {
		t.Fatal(err)
	}
	k, err := Open(worker.Env{ID: 1, Log: zap.NewNop(), Election: time.Second}, Config{
		Place: place, Members: set.Table, Revision: func() int64 { return 1 }, HasLeader: func() bool { return true },
	})
	if err != nil {
		t.Fatal(err)
	}
	return k
}
