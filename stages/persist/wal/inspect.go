package wal

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Inspection is a log that was read without changing it.
type Inspection struct {
	// Recovery is what Recover would return. Its files are closed: do not call Resume.
	Recovery *Recovery
	// Torn describes the incomplete write that a start would discard. It is nil if the log ends cleanly.
	Torn error
	// Snapshots lists the snapshot records that no entry has superseded, committed or not, in file order.
	Snapshots []Snapshot
	// Obsolete lists the paths of the segments before the one that a start needs first. They were not examined.
	Obsolete []string
}

// Inspect is Recover without write access. It returns ErrLocked if a member has the log open, and keeps no lock.
func Inspect(dir string, hint Snapshot) (Inspection, error) {
	r, err := Recover(Config{Dir: dir, Disk: readOnlyDisk{}}, hint)
	if err != nil {
		return Inspection{}, err
	}
	r.Abandon()
	found := Inspection{Recovery: r, Torn: r.torn, Snapshots: r.Contents.snapshots}
	if d := r.dec; r.torn == nil && r.dirtyEnd > d.off {
		found.Torn = fmt.Errorf("segment %s has %d bytes of an incomplete write after offset %d",
			d.path(), r.dirtyEnd-d.off, d.off)
	}
	segs, err := listSegments(Disk{}, dir, r.cfg.Log)
	if err != nil {
		return Inspection{}, err
	}
	needed, err := fromIndex(segs, r.Snapshot.Index)
	if err != nil {
		return Inspection{}, err
	}
	for _, s := range segs[:len(segs)-len(needed)] {
		found.Obsolete = append(found.Obsolete, s.path)
	}
	return found, nil
}

// Owner returns the metadata in the first readable segment header in dir, or zeros if there is none. It identifies a
// damaged log.
func Owner(dir string) Metadata {
	segs, _ := listSegments(Disk{}, dir, orNop(nil))
	for i := range segs {
		if m, ok := readOwner(segs[i : i+1]); ok {
			return m
		}
	}
	return Metadata{}
}

func readOwner(segs []segment) (m Metadata, ok bool) {
	if openSegments(readOnlyDisk{}, segs, false) != nil {
		return m, false
	}
	defer closeSegments(segs)
	d, err := newDecoder(segs)
	var r record
	for err == nil && d.count < 2 { // the checksum, then the metadata
		r, err = d.next()
	}
	if err != nil || r.typ != recordMetadata {
		return m, false
	}
	m, err = DecodeMetadata(r.data)
	return m, err == nil
}

// readOnlyDisk opens every file for reading only.
type readOnlyDisk struct{ Disk }

func (readOnlyDisk) Open(name string, _ int, _ os.FileMode) (File, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0) // opening a named pipe would block
	if err != nil {
		return nil, err
	}
	return readOnlyFile{diskFile{f}}, nil
}

type readOnlyFile struct{ diskFile }

// Lock fails if a writer holds the file's lock. It takes none, because a member that starts would fail on it.
func (f readOnlyFile) Lock() error {
	// The query also sees open-file-description locks, and on BSD and macOS those of flock.
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	err := f.control(func(fd int) error { return unix.FcntlFlock(uintptr(fd), unix.F_GETLK, &lock) })
	switch {
	case errors.Is(err, unix.ENOLCK), errors.Is(err, unix.ENOTSUP): // no member can run on such a file system
		return nil
	case err != nil:
		return &os.PathError{Op: "test lock", Path: f.Name(), Err: err}
	case lock.Type != unix.F_UNLCK:
		return fmt.Errorf("lock %s: %w", f.Name(), ErrLocked)
	}
	return nil
}
