// Package doctor diagnoses the data directory of a stopped member without changing it.
//
// An examiner collects evidence with the checks of a start. The core turns the evidence into findings and recovery
// commands, which a Report formats.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"sluice/internal/changed"
	"sluice/internal/datadir"
	"sluice/runtime/dbcheck"
	"sluice/runtime/restore"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/retired"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/repair"
	"sluice/stages/apply/backend"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

// examiner collects evidence from the disk.
type examiner struct{ evidence }

// Examine diagnoses the directories of a stopped member without changing them. walDir is empty for the default
// location. An error means that there is no diagnosis: the member is running, a file is not accessible, a newer release
// wrote it, or there is no member.
func Examine(ctx context.Context, dataDir, walDir string) (Report, error) {
	// Absolute paths make the printed commands work from any directory.
	dataDir, err := filepath.Abs(dataDir)
	if err == nil && walDir != "" {
		walDir, err = filepath.Abs(walDir)
	}
	if err != nil {
		return Report{}, err
	}
	c := bootstrap.Layout(dataDir, walDir)
	e := examiner{evidence{paths: pathsOf(c)}}
	e.restoring = restore.CheckFinished(c.DataDir)
	if e.restoring != nil {
		return diagnose(e.evidence), nil
	}
	snaps := snap.Open(snap.Config{Path: c.SnapDir})
	if e.db, err = checkDatabase(ctx, c.Backend.Path); err == nil {
		e.log, err = dbcheck.CheckLog(c.WAL.Dir, snaps.NewestName())
	}
	if errors.Is(err, dbcheck.ErrLocked) {
		return Report{}, fmt.Errorf("%w; stop the member first", err)
	}
	if err != nil {
		return Report{}, err
	}
	if err := checkLinks(c.WAL.Dir); err != nil {
		return Report{}, err
	}
	e.location = c.CheckLogLocation()
	if e.log.State == dbcheck.LogMissing && e.location == nil && !hasRun(e.db, c) {
		return Report{}, errNoMember(c.DataDir)
	}
	if e.log.Recovery != nil {
		if err := e.compare(ctx, c, snaps); err != nil {
			return Report{}, err
		}
	}
	e.memberID, e.clusterID = e.log.MemberID, e.log.ClusterID
	e.readMarkers(c)
	e.findMembers(e.readSnapshotFiles(snaps))
	return checkCompatible(ctx, c, diagnose(e.evidence))
}

func pathsOf(c bootstrap.Config) paths {
	p := paths{dataDir: c.DataDir, memberDir: c.MemberDir, logDir: filepath.Clean(c.WAL.Dir), asideSuffix: ".damaged"}
	p.hasMemberDir, p.hasLogDir = exists(p.memberDir), exists(p.logDir)
	p.separateLog = p.logDir != filepath.Join(p.memberDir, "wal")
	taken := func(path string) bool { return exists(path + p.asideSuffix) }
	for n := 2; slices.ContainsFunc([]string{p.memberDir, p.logDir, c.Backend.Path}, taken); n++ {
		p.asideSuffix = fmt.Sprint(".damaged-", n)
	}
	return p
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// hasRun reports whether a directory without a log shows that a member has used it.
func hasRun(db database, c bootstrap.Config) bool {
	files, _ := os.ReadDir(c.WAL.Dir)
	return db.damage != nil || db.facts.Index > 0 ||
		snap.Open(snap.Config{Path: c.SnapDir}).NewestName().Index > 0 ||
		slices.ContainsFunc(files, func(f fs.DirEntry) bool { return f.Name() == datadir.Watermark })
}

func errNoMember(dataDir string) error {
	if _, err := os.Stat(dataDir); err != nil {
		return err
	}
	if exists(filepath.Join(dataDir, "snap", "db")) {
		return fmt.Errorf("%s holds no member's data: did you mean its parent directory?", dataDir)
	}
	return fmt.Errorf("%s holds no member's data", dataDir)
}

func checkDatabase(ctx context.Context, path string) (database, error) {
	facts, err := dbcheck.Check(ctx, path, dbcheck.Options{AllowChanged: true})
	if damage, ok := errors.AsType[*dbcheck.DamageError](err); ok {
		return database{path: path, damage: damage.Err}, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		return database{path: path, missing: true}, checkLinks(path)
	}
	return database{path: path, facts: facts}, err
}

// checkLinks returns an error if path is missing because of a dangling link, whose volume may not be mounted.
func checkLinks(path string) error {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if _, err := os.Stat(path); err == nil {
			break
		}
		if target, err := os.Readlink(path); err == nil {
			return fmt.Errorf("%s is a link to %s, which does not exist", path, target)
		}
	}
	return nil
}

// compare checks a readable log against the databases.
func (e *examiner) compare(ctx context.Context, c bootstrap.Config, snaps *snap.Dir) error {
	log, start := e.log.Recovery, e.log.Snapshot.Index
	if e.db.facts.Index >= start {
		e.history = c.CheckHistory(log, e.db.facts)
	} else {
		received, err := checkDatabase(ctx, snaps.DBPath(start))
		if err != nil {
			return err
		}
		if received.sound() && received.facts.Index < start {
			received.damage = fmt.Errorf("it ends at entry %d", received.facts.Index)
		}
		e.received = &received
		if received.sound() {
			e.history = c.CheckReceived(log, received.facts)
			e.superseded = e.db.damage != nil && opensBefore(e.db.path, start)
		}
	}
	if err := e.rank(); err != nil {
		return err
	}
	e.rebuildable = e.history == nil && (e.received == nil && start == 0 || e.received != nil && e.received.sound())
	if len(e.log.Obsolete) > 0 {
		_, err := wal.ValidSnapshots(wal.Disk{}, c.WAL.Dir, nil) // reads every segment
		if damage, ok := errors.AsType[*wal.DamageError](err); ok {
			e.obsoleteErr = damage
		}
	}
	return nil
}

// rank finds the last entry that a forced start would keep.
func (e *examiner) rank() (err error) {
	db := e.db
	if e.received != nil {
		db = *e.received
	}
	if e.history == nil && db.damage == nil {
		e.forcedIndex, err = bootstrap.ForcedIndex(e.log.Recovery, db.facts)
	}
	return err
}

// opensBefore reports whether the database at path has sound pages and ends before the entry index.
func opensBefore(path string, index uint64) bool {
	last, err := backend.IndexOf(path)
	return err == nil && last < index
}

// readMarkers reads what fencing, repair and earlier starts have left in the directory.
func (e *examiner) readMarkers(c bootstrap.Config) {
	marker, fenced := fence.Read(c.SnapDir)
	differ := func(a, b uint64) bool { return a != 0 && b != 0 && a != b }
	if fenced && !differ(marker.MemberID, e.memberID) && !differ(marker.ClusterID, e.clusterID) {
		e.fence, e.repairing = &marker, len(marker.Repair) > 0
		if e.memberID == 0 {
			e.memberID, e.clusterID = marker.MemberID, marker.ClusterID
		}
	}
	mark := retired.Directory{
		SnapDir: c.SnapDir, MemberID: e.memberID, ClusterID: e.clusterID,
		AppliedTerm: min(e.db.facts.Term, e.log.HardState.Term),
	}
	e.retired, e.retiredPath = mark.Reason(), mark.Path()

	known, err := fence.ReadChanged(c.SnapDir)
	if err != nil {
		e.changedValuesErr = err
	} else if e.fence == nil || e.fence.Reason != fence.Repaired { // otherwise the list describes the old database
		e.changedValues = known
	}
	db := e.db
	if e.received != nil && e.received.sound() {
		db = *e.received
	}
	if db.facts.SumDiffers && len(e.changedValues) == 0 {
		e.changedValues = []changed.Value{{}}
	}
	if path := repair.OldDatabase(c.SnapDir); exists(path) {
		e.setAside = path
	}
}
