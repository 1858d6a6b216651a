//go:build integration || long

package operator

import (
	"cmp"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"sluice/tests/testkit"
	"sluice/tests/testkit/s3dir"
	"sluice/tests/testkit/wait"
)

// founder returns the member that restores the cluster after a loss.
func (o *operator) founder() *machine {
	return slices.MinFunc(o.withRole("voter"), func(a, b *machine) int { return cmp.Compare(a.Name, b.Name) })
}

// onFounder returns a slip that gives only the founder some flags, with which the cluster would not come back. Check 7
// demands a finding that contains hint. The operator then corrects the flags, and loses the disks.
func onFounder(hint string, flags func(*operator) []string) func(*operator, procedure) {
	return func(o *operator, p procedure) {
		m := o.founder()
		undo := o.misconfigure(m, flags(o)...)
		o.awaitService(m)
		o.awaitWarning(m, hint)
		undo()
		o.settle()
		p.follow(o)
	}
}

// awaitWarning is check 7. The clients pause after one more write, because the wait can take a minute.
func (o *operator) awaitWarning(m *machine, hint string) {
	o.takesWrites(o.members)
	o.load.pause()
	defer o.load.resume()
	for began := time.Now(); time.Since(began) < wait.Limit; time.Sleep(time.Second) {
		for _, f := range m.status(o.ctx).Findings {
			if strings.Contains(f.Text, hint) {
				o.say("reads: %s", f.Text)
				return
			}
		}
	}
	o.fail("check 7: the cluster would not come back, but no finding mentions %s", hint)
}

// outdatedStore serves a copy of the archive, which nobody updates.
func (o *operator) outdatedStore() []string {
	var dir string
	o.until("a copy of the archive", func() bool { // an object may be deleted meanwhile
		dir = o.t.TempDir()
		return os.CopyFS(dir, os.DirFS(o.path("archive"))) == nil
	})
	mirror := s3dir.Start(o.t, dir)
	mirror.Set(s3dir.Faults{Deny: http.MethodPut}) // or the founder would update it after winning an election
	return mirror.Flags()
}

func (o *operator) writeOnlyStore() []string {
	gateway := s3dir.Start(o.t, o.path("archive"))
	gateway.Set(s3dir.Faults{Deny: http.MethodGet})
	return gateway.Flags()
}

func (o *operator) wrongKey() []string {
	key, err := age.GenerateX25519Identity()
	o.check(err)
	o.check(os.WriteFile(o.path("wrong-key"), []byte(key.String()), 0o600))
	return []string{"--initial-restore-flags=--identity=" + o.path("wrong-key")}
}

func (*operator) noSource() []string {
	return []string{"--initial-restore=", "--initial-restore-flags="}
}

// runClockAhead lets a voter save its state while its clock is two hours ahead. The disks are lost after the correction.
func (o *operator) runClockAhead(p procedure) {
	m := o.anyVoter()
	for _, program := range []string{testkit.SluiceWithClock(o.t, 2*time.Hour), m.Program} {
		o.stop(m)
		m.Program = program
		o.start(m)
		o.until("the service of "+m.Name, func() bool { return m.gives(o.ctx, readyz) })
		o.takesWrites(o.members)
		revision := o.endTimeline()
		o.until("a backup of "+m.Name, func() bool {
			return highestRevision(o.glob(filepath.Join(o.backupDir(m), "sluice-*.db"))) >= revision
		})
		o.load.resume()
	}
	misdated := o.savedPaths()
	p.follow(o)

	// The later steps stand for a time at which those dates have passed.
	o.takesWrites(o.members)
	o.awaitSaved(o.endTimeline())
	o.moveAway(misdated...)
	o.load.resume()
}
