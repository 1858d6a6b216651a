package snap

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

const (
	prefixTemp   = "tmp" // of a copy that is still being received; see RemoveTemporary
	databaseMode = 0o600
	copyBytes    = 1 << 20 // written at once
)

// SaveDB reads the database copy of the snapshot at index to its end, makes it durable under DBPath(index) and
// returns how many bytes came. A copy that is there already is kept, since it is whole, and r is read to its end
// all the same. A copy that does not pass Config.Check is refused: raft must not hear of it, since a log that speaks of
// a snapshot without its database cannot be opened. After an error nothing is left behind. Any goroutine may call it, also for the same index.
// If r has a Size method, a copy that Config.CheckRoom has no room for is refused before any of it is read.
//
// Rule: contract/disk-and-peer.md section 11.7.
func (d *Dir) SaveDB(index uint64, r io.Reader) (bytes int64, err error) {
	return d.saveDB(index, r, func(temp string) (uint64, error) { return index, d.check(temp, index) })
}

// Receive is SaveDB for the database that follows the MsgSnap m. It returns the snapshot that Config.Identify has found
// the database to be, and saves it under that index.
func (d *Dir) Receive(m *raftpb.Message, r io.Reader) (*raftpb.Snapshot, error) {
	snapshot := m.GetSnapshot()
	index := snapshot.GetMetadata().GetIndex()
	_, err := d.saveDB(index, r, func(temp string) (_ uint64, err error) {
		if d.identify == nil {
			return index, d.check(temp, index)
		}
		snapshot, err = d.identify(temp, m)
		return snapshot.GetMetadata().GetIndex(), err
	})
	if err != nil {
		return nil, err
	}
	return snapshot, nil
}

// saveDB saves a copy that was announced with index, under the index that check returns for its temporary file.
func (d *Dir) saveDB(index uint64, r io.Reader, check func(temp string) (uint64, error)) (bytes int64, err error) {
	if there, err := d.exists(d.DBPath(index)); err != nil {
		return 0, err
	} else if there {
		n, err := io.Copy(io.Discard, r)
		if err != nil {
			return n, fmt.Errorf("receive database of snapshot %d: %w", index, err)
		}
		return n, d.syncDBName(index) // the call that saved the copy may not have got that far
	}
	if sized, ok := r.(interface{ Size() int64 }); ok && sized.Size() > 0 {
		if err := d.room(sized.Size()); err != nil {
			return 0, fmt.Errorf("save database of snapshot %d: %w", index, err)
		}
	}
	defer func(start time.Time) {
		if err == nil {
			observeSince(d.metrics.DBSave, start)
		}
	}(time.Now())
	temp := filepath.Join(d.path, fmt.Sprintf("%s%016x-%d", prefixTemp, index, d.saves.Add(1)))
	var found uint64
	if bytes, err = d.saveTemp(temp, r); err == nil {
		found, err = check(temp)
	}
	if err == nil {
		err = d.publish(temp, d.DBPath(found))
	}
	if err != nil {
		d.disk.Remove(temp)
		return bytes, fmt.Errorf("save database of snapshot %d: %w", index, err)
	}
	return bytes, d.syncDBName(found)
}

// publish renames temp to path. A copy that is already there stays, because apply may have opened it.
func (d *Dir) publish(temp, path string) error {
	there, err := d.exists(path)
	if err != nil {
		return err
	}
	if there {
		return d.disk.Remove(temp)
	}
	return d.disk.Rename(temp, path)
}

// syncDBName makes the directory entry of a received database durable.
func (d *Dir) syncDBName(index uint64) error {
	if d.noFsync {
		return nil
	}
	if err := d.disk.SyncDir(d.path); err != nil {
		return fmt.Errorf("save database of snapshot %d: sync %s: %w", index, d.path, err)
	}
	return nil
}

func (d *Dir) exists(path string) (bool, error) {
	f, err := d.disk.Open(path, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("look for database %s: %w", path, err)
	}
	return true, f.Close()
}

// saveTemp copies r into a new file and makes its content durable.
func (d *Dir) saveTemp(temp string, r io.Reader) (bytes int64, err error) {
	f, err := d.disk.Open(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, databaseMode)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	var out io.Writer = io.NewOffsetWriter(f, 0)
	syncing := &syncingWriter{to: out, sync: f.Sync}
	if !d.noFsync {
		out = syncing
	}
	w := bufio.NewWriterSize(checkedWriter{out, d.room}, copyBytes)
	// ReadFrom ends at io.EOF alone: a body that was cut off gives io.ErrUnexpectedEOF, and is no whole database.
	if bytes, err = w.ReadFrom(r); err == nil {
		err = w.Flush()
	}
	if err = errors.Join(err, syncing.await(nil)); err != nil {
		return bytes, err
	}
	if d.noFsync {
		return bytes, nil
	}
	defer observeSince(d.metrics.DBFsync, time.Now().Add(-syncing.took))
	return bytes, f.Sync()
}
