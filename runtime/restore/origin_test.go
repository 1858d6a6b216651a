package restore

import (
	"crypto/sha256"
	"os"
	"slices"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

// founder returns member self of three. A backup of 0 stands for an empty start. served lists those that have served.
func founder(self int, token string, backup uint64, served ...int) (o origin) {
	for i, url := range []string{"http://a:1", "http://b:1", "http://c:1"} {
		m := ask.Member{ID: members.MemberID([]string{url}, token), PeerURLs: []string{url}}
		if slices.Contains(served, i) {
			m.ClientURLs = []string{url + "0"}
		}
		o.members = append(o.members, m)
	}
	o.self, o.cluster = o.members[self].ID, members.ClusterID(o.ids())+backup
	return o
}

func TestOnlyMembersThatMissedARestoreStop(t *testing.T) {
	elsewhere := founder(2, "new", 1)
	elsewhere.members[0].PeerURLs = []string{"http://d:1"}
	for name, c := range map[string]struct {
		local origin
		peers []origin
		stops bool
	}{
		"empty":                     {founder(0, "new", 0), []origin{founder(2, "new", 1)}, true},
		"empty with the old token":  {founder(0, "old", 0), []origin{founder(2, "new", 1)}, true},
		"empty majority came first": {founder(0, "old", 0, 0, 1), []origin{founder(2, "new", 1)}, true},
		"empty, late": {founder(0, "old", 0),
			[]origin{founder(1, "new", 1, 1, 2), founder(2, "new", 1, 1, 2)}, true},
		"other file, minority": {founder(0, "new", 2), []origin{founder(1, "new", 1), founder(2, "new", 1)}, true},
		"other file, majority": {founder(0, "new", 1), []origin{founder(2, "new", 2)}, false},
		"restored, empty majority": {founder(0, "new", 1),
			[]origin{founder(1, "new", 0, 1, 2), founder(2, "new", 0, 1, 2)}, false},
		"restored, old majority still runs": {founder(0, "new", 1),
			[]origin{founder(1, "old", 2, 0, 1, 2), founder(2, "old", 2, 0, 1, 2)}, false},
		"stray in an established cluster": {founder(0, "new", 0, 0, 1, 2), []origin{founder(2, "new", 1)}, false},
		"leftover of an earlier cluster":  {founder(0, "new", 0, 0, 1), []origin{founder(2, "old", 1, 0, 1, 2)}, false},
		"stray with other peers":          {founder(0, "new", 0, 0, 1), []origin{elsewhere}, false},
		"mistyped token": {founder(0, "new", 0),
			[]origin{founder(1, "x", 0), founder(2, "x", 0)}, false},
		"ordinary founders": {founder(0, "new", 0), []origin{founder(1, "new", 0)}, false},
	} {
		empty := c.local.plain() && c.local.unused()
		core, logs := observer.New(zap.WarnLevel)
		guard := NewGuard(worker.Env{Log: zap.New(core)}, GuardConfig{Empty: func() bool { return empty }})
		err := guard.judge(c.local, c.peers)
		logged := logs.FilterField(zap.String("error", "cluster ID mismatch")).Len() > 0
		if (err != nil) != c.stops || logged != c.stops {
			t.Errorf("%s: got %v; mismatch logged: %t", name, err, logged)
		}
	}
}

func TestClusterIDDependsOnFileAndBump(t *testing.T) {
	cfg, content := setUp(t)
	cfg.InitialClusterToken = "new"
	restored := func(dir string) uint64 {
		cfg.DataDir = dir
		result, err := Run(t.Context(), cfg)
		check(t, err)
		return result.ClusterID
	}
	first := restored("first")
	cfg.File, cfg.SkipHashCheck = "no-checksum.db", true
	check(t, os.WriteFile(cfg.File, content[:len(content)-sha256.Size], 0o600))
	if again := restored("again"); again != first {
		t.Errorf("one database gave the cluster IDs %x and %x", first, again)
	}
	cfg.RevisionBump++
	otherBump := restored("other-bump")
	cfg.RevisionBump--
	cfg.File, cfg.InitialClusterToken = "first/member/snap/db", "newer"
	otherFile := restored("other-file")
	cfg.File = "no-checksum.db"
	if otherBump == first || otherFile == restored("same-file") {
		t.Error("the cluster ID ignores the bump or the file")
	}
}
