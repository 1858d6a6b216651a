package doctor

import (
	"errors"
	"strings"
	"testing"

	"sluice/internal/changed"
	"sluice/runtime/dbcheck"
	"sluice/runtime/workers/fence"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
)

// soundEvidence describes member a of three voters. Its log begins at a snapshot.
func soundEvidence() evidence {
	e := evidence{
		paths: paths{
			dataDir: "/d", memberDir: "/d/member", logDir: "/d/member/wal",
			hasMemberDir: true, asideSuffix: ".damaged",
		},
		log:      dbcheck.Log{State: dbcheck.LogSound, Snapshot: wal.Snapshot{Index: 5}, Recovery: &wal.Recovery{}},
		db:       database{path: "/d/member/snap/db", facts: dbcheck.Facts{Index: 9, Revision: 7}},
		memberID: 0xa, clusterID: 0xff,
	}
	for i, name := range []string{"a", "b", "c"} {
		e.members = append(e.members, members.Member{
			ID: uint64(0xa + i), Name: name, PeerURLs: []string{"p://" + name}, ClientURLs: []string{"c://" + name},
		})
	}
	return e
}

var errBroken = errors.New("broken")

func loseLog(e *evidence)      { e.log = dbcheck.Log{State: dbcheck.LogDamaged, Cause: errBroken} }
func loseDatabase(e *evidence) { e.db = database{path: e.db.path, damage: errBroken} }
func loseFreelist(e *evidence) { e.db = database{path: e.db.path, damage: backend.ErrFreelist} }
func tearLog(e *evidence)      { e.log.State, e.log.Cause = dbcheck.LogTorn, errBroken }
func isolate(e *evidence)      { e.members = e.members[:1] }
func keepOld(e *evidence)      { e.setAside = "/d/old" }

func fenceFor(reason fence.Reason) func(*evidence) {
	return func(e *evidence) { e.fence = &fence.Marker{Reason: reason} }
}

type changes []func(*evidence)

var diagnoses = map[string]struct {
	changes changes
	verdict verdict
	has     string
	lacks   string
}{
	"nothing committed": {changes{func(e *evidence) { e.forcedIndex = 0 }}, sound, "Intact", "Survivor rank"},
	"committed entries": {changes{func(e *evidence) { e.forcedIndex = 9 }}, sound, "Survivor rank: 9", "What to run"},

	"torn log":      {changes{tearLog}, sound, "a start discards it", "What to run"},
	"just repaired": {changes{fenceFor(fence.Repaired), keepOld}, sound, "rm /d/old", "What to run"},
	"outvoted":      {changes{fenceFor(fence.DataDiffers)}, fenced, "/d --auto-repair", "snap/db: revision"},
	"outvoted again": {changes{fenceFor(fence.DataDiffers), keepOld}, fenced,
		"    rm /d/old\n    sluice --name a", "restore"},
	"changed value": {changes{func(e *evidence) { e.changedValues = []changed.Value{{Key: []byte("k"), Revision: 7}} }},
		recoverable, `key "k" at revision 7`, "snap/db: revision"},
	"unreadable list of changed values": {changes{func(e *evidence) { e.changedValuesErr = errBroken }},
		recoverable, "A value has changed", "segments"},
	"other membership": {changes{fenceFor(fence.MembershipDiffers)}, refused, "member remove a", "restore"},
	"interrupted repair": {changes{loseDatabase, keepOld, func(e *evidence) { e.repairing = true }}, repairing,
		"--auto-repair", "rm /d/old"},
	"lost database": {changes{loseDatabase}, refused, "--auto-repair", "rebuilds"},
	"lost log":      {changes{loseLog}, refused, "--endpoints c://b,c://c member remove a", "--auto-repair"},
	"lost database, torn log": {changes{loseDatabase, tearLog, func(e *evidence) { e.rebuildable = true }}, refused,
		"--initial-cluster b=p://b,c=p://c,a=p://a", "rebuilds"},
	"only member, lost log": {changes{loseLog, isolate}, refused,
		"sluice restore /d/member.damaged/snap/db --skip-hash-check", "member remove"},
	"only member, lost database": {changes{loseDatabase, isolate}, refused, "restore BACKUP_FILE", "own database"},
	"only member, invalid freelist": {changes{loseFreelist, isolate}, refused,
		"db.damaged\n    etcdutl defrag --data-dir /d\n", "member remove"},
	"outvoted, invalid freelist": {changes{loseFreelist, fenceFor(fence.DataDiffers)}, refused,
		"--auto-repair", "etcdutl"},
	"only voter": {changes{loseLog, func(e *evidence) { e.members[1].IsLearner, e.members[2].IsLearner = true, true }},
		refused, "Restart b once with --force-new-cluster", "member remove"},
	"learner": {changes{loseLog, func(e *evidence) { e.members[0].IsLearner = true }}, refused,
		"member add a --peer-urls p://a --learner", "--force-new-cluster"},
	"unknown identity": {changes{loseLog, func(e *evidence) { e.memberID = 0 }}, refused,
		"--endpoints CLIENT_URLS member remove MEMBER_ID", "restore"},
	"removed": {changes{func(e *evidence) { e.removed, e.members = true, e.members[1:] }}, refused,
		"member add NAME --peer-urls PEER_URL", "member remove"},
	"damaged old segment": {changes{func(e *evidence) { e.obsoleteErr, e.log.Obsolete = errBroken, []string{"/0"} }},
		recoverable, "    rm /0\n", "member remove"},
	"interrupted restore": {changes{func(e *evidence) { e.restoring = errBroken }}, refused,
		"restore again", "Intact"},
	"path that needs quotes": {changes{loseLog, func(e *evidence) { e.dataDir = "/it's a $dir" }}, refused,
		`--data-dir '/it'\''s a $dir'`, "restore"},
}

func TestAdviceFitsTheDamageAndTheMembership(t *testing.T) {
	for name, c := range diagnoses {
		e := soundEvidence()
		for _, change := range c.changes {
			change(&e)
		}
		report := diagnose(e)
		if text := report.String(); report.verdict != c.verdict ||
			!strings.Contains(text, c.has) || strings.Contains(text, c.lacks) {
			t.Errorf("%s: want %q, with %q and without %q:\n%s", name, c.verdict, c.has, c.lacks, text)
		}
	}
}
