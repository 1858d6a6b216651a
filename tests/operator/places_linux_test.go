//go:build integration || long

package operator

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"filippo.io/age"

	"sluice/tests/testkit/s3dir"
)

// places is the state of the archive and the backups, and of the usual settings for them. Advice can change these.
type places struct {
	key       *age.X25519Identity // nil unless the archive is encrypted
	s3        *s3dir.Server       // nil unless the archive is a bucket
	latest    bool                // --initial-restore=latest is set
	identity  bool                // --identity is set along with it
	unmounted bool                // the archive is out of the members' reach
}

func (o *operator) preparePlaces() {
	o.latest, o.identity = o.plan.latest, o.plan.latest && o.plan.encrypted
	if o.plan.archive {
		o.check(os.Mkdir(o.path("archive"), 0o700))
	}
	if o.plan.s3 {
		o.s3 = s3dir.Start(o.t, o.path("archive"))
	}
	if o.plan.encrypted {
		var err error
		o.key, err = age.GenerateX25519Identity()
		o.check(err)
		o.putKey(o.path("key"))
	}
}

func (o *operator) archiveURL() string {
	if o.plan.s3 {
		return s3dir.URL
	}
	return o.path("archive")
}

func (o *operator) putKey(file string) { o.check(os.WriteFile(file, []byte(o.key.String()), 0o600)) }

func (o *operator) identityOption() string { return "--identity=" + o.path("key") }

func (o *operator) backupDir(m *machine) string { return o.path("backups-" + m.Name) }

// savingFlags returns m's usual settings for saving and restoring. It creates the backup directory.
func (o *operator) savingFlags(m *machine) (flags []string) {
	if m.unsaved {
		return nil
	}
	if o.plan.archive {
		flags = append(flags, "--archive-url="+o.archiveURL())
	}
	if o.plan.s3 {
		flags = append(flags, "--archive-endpoint="+o.s3.Endpoint)
	}
	if o.plan.encrypted {
		flags = append(flags, "--archive-recipient="+o.key.Recipient().String())
	}
	if o.plan.backups {
		o.check(os.MkdirAll(o.backupDir(m), 0o700))
		flags = append(flags, "--backup-dir="+o.backupDir(m), "--backup-interval=2s", "--backup-keep=3")
	}
	if o.latest {
		flags = append(flags, "--initial-restore=latest")
	}
	if o.identity {
		flags = append(flags, "--initial-restore-flags="+o.identityOption())
	}
	return flags
}

// unmountArchive leaves a path that the members cannot create, as below a mount point that belongs to root.
func (o *operator) unmountArchive() {
	o.say("unmounts the archive")
	o.check(os.Rename(o.path("archive"), o.path("unmounted")))
	o.check(os.Symlink(o.path("nowhere/archive"), o.path("archive")))
	o.unmounted = true
}

func (o *operator) mountArchive() {
	if o.unmounted {
		o.say("mounts the archive")
		o.check(os.Remove(o.path("archive")))
		o.check(os.Rename(o.path("unmounted"), o.path("archive")))
		o.unmounted = false
	}
}

func (o *operator) glob(pattern string) []string {
	paths, err := filepath.Glob(pattern)
	o.check(err)
	return paths
}

// backups returns the files on the members' machines.
func (o *operator) backups() (paths []string) {
	for _, m := range o.members {
		paths = append(paths, o.glob(filepath.Join(o.backupDir(m), "sluice-*.db"))...)
	}
	return paths
}

// savedPaths returns the timelines and the backups.
func (o *operator) savedPaths() []string {
	return append(o.glob(o.path("archive/v1-*")), o.backups()...)
}

// moveAway takes timelines or backups out of the members' sight.
func (o *operator) moveAway(paths ...string) {
	for _, path := range paths {
		if err := os.Rename(path, o.path("moved-"+filepath.Base(path))); !os.IsNotExist(err) { // or it was pruned
			o.say("moves %s away", filepath.Base(path))
			o.check(err)
		}
	}
}

var (
	rangeEnd       = regexp.MustCompile(`(?m)^ *\d+\D+(\d+)\s`) // in sluice archive list
	backupRevision = regexp.MustCompile(`-rev(\d+)\.db$`)
)

// savedRevision returns the highest revision in the backups and in one cluster's timelines.
func (o *operator) savedRevision(cluster string) (revision int64) {
	archive := o.path("archive")
	if o.unmounted {
		archive = o.path("unmounted")
	}
	// The names of a cluster's timelines sort by age.
	timelines := slices.DeleteFunc(o.glob(archive+"/v1-*"), func(p string) bool { return !isTimelineOf(p, cluster) })
	if len(timelines) > 0 {
		newest := "--timeline=" + filepath.Base(timelines[len(timelines)-1])
		out, _ := exec.CommandContext(o.ctx, o.members[0].Program, "archive", "list", archive, newest).Output()
		for _, match := range rangeEnd.FindAllStringSubmatch(string(out), -1) {
			revision = max(revision, number(match[1]))
		}
	}
	return max(revision, highestRevision(o.backups()))
}

func highestRevision(backups []string) (revision int64) {
	for _, path := range backups {
		revision = max(revision, number(backupRevision.FindStringSubmatch(path)[1]))
	}
	return revision
}

func isTimelineOf(path, cluster string) bool {
	return regexp.MustCompile("-0*" + cluster + "-").MatchString(filepath.Base(path))
}

// awaitSaved waits until the archive or a backup has a revision of the cluster that took the last write.
func (o *operator) awaitSaved(revision int64) {
	o.until("a saved state", func() bool {
		time.Sleep(loadInterval)
		return o.savedRevision(o.load.cluster()) >= revision
	})
}

// number parses the digits that a pattern has matched.
func number(digits string) int64 {
	n, _ := strconv.ParseInt(digits, 10, 64)
	return n
}
