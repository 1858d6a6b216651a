package lineage

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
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
