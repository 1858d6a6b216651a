package fence

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sluice/internal/datadir"
	"sluice/stages/persist/wal"
)

const (
	markerVersion = 1
	// markerBytesMax bounds how much of a damaged marker is read.
	markerBytesMax = 1 << 20
)

// Reason says why a member is fenced.
type Reason string

// The reasons. A member treats one that it does not know like DataDiffers.
const (
	DataDiffers       Reason = "data differs"       // a majority outvoted the member's data
	MembershipDiffers Reason = "membership differs" // the member would miscount quorums, so it must not run
	Damaged           Reason = "database damaged"   // the database cannot be read
	Repaired          Reason = "repaired"           // the new database has not passed a scrub yet
	Unreadable        Reason = "marker unreadable"  // the marker exists, but its content is unknown
	Disputed          Reason = "data disputed"      // a peer differs, and too few members responded to decide
)

// OutvotedDetail begins the detail of every fence that a majority has decided. It is part of the storage format: it
// distinguishes damage that a scrub has confirmed from a failure that only the member itself has seen.
const OutvotedDetail = "differs from the majority"

// Marker is the file that preserves a fence across restarts. Its JSON keys are a storage format: add keys, but do not
// change them.
type Marker struct {
	Version   int       `json:"version"`
	Reason    Reason    `json:"reason"`
	Detail    string    `json:"detail,omitempty"`
	Time      time.Time `json:"time,omitzero"`
	ClusterID uint64    `json:"clusterID,omitempty"` // zero if unknown
	MemberID  uint64    `json:"memberID,omitempty"`  // zero if unknown
	// Peers lets a repair find a donor without reading the database.
	Peers []Peer `json:"peers,omitempty"`
	// Repair is the progress of an unfinished repair, in a format that this package does not interpret.
	Repair json.RawMessage `json:"repair,omitempty"`
	// FailedRepairs counts the repairs that were given up since the member was fenced.
	FailedRepairs int `json:"failedRepairs,omitempty"`
}

// Peer is another member of the cluster.
type Peer struct {
	ID   uint64   `json:"id"`
	URLs []string `json:"urls"`
}

// String returns the reason and its detail.
func (m Marker) String() string {
	if m.Detail == "" {
		return string(m.Reason)
	}
	return string(m.Reason) + ": " + m.Detail
}

// Precautionary reports whether the member is fenced although no majority has outvoted its current data. An
// unreadable marker may hide such a verdict, so it is not precautionary.
func (m Marker) Precautionary() bool {
	return m.Reason == Repaired || m.Reason == Disputed ||
		m.Reason == Damaged && !strings.HasPrefix(m.Detail, OutvotedDetail)
}

// Path returns the path of the marker in a member's snapshot directory, the only one that a member is known to be
// able to write to.
func Path(snapDir string) string { return filepath.Join(snapDir, datadir.Fence) }

// Read returns the marker in snapDir. A marker that cannot be read or has an unknown version still fences the member:
// Read then returns the reason Unreadable, with the cause as its detail.
func Read(snapDir string) (m Marker, fenced bool) {
	path := Path(snapDir)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return Marker{}, false
	}
	m, err := decode(path)
	if err != nil {
		return Marker{Reason: Unreadable, Detail: err.Error()}, true
	}
	return m, true
}

func decode(path string) (m Marker, err error) {
	f, err := os.Open(path)
	if err != nil {
		return m, err
	}
	data, err := io.ReadAll(io.LimitReader(f, markerBytesMax))
	if err := errors.Join(err, f.Close()); err != nil {
		return m, err
	}
	switch err := json.Unmarshal(data, &m); {
	case err != nil:
		return m, fmt.Errorf("decode %s: %w", path, err)
	case m.Version != markerVersion:
		return m, fmt.Errorf("%s has version %d, want %d", path, m.Version, markerVersion)
	case m.Reason == "":
		return m, fmt.Errorf("%s gives no reason", path)
	}
	return m, nil
}

// Write replaces the marker in snapDir atomically and durably. It sets the version.
func Write(snapDir string, m Marker) error {
	m.Version = markerVersion
	data, err := json.MarshalIndent(m, "", "  ")
	if err == nil {
		err = datadir.Write(snapDir, datadir.Fence, append(data, '\n'))
	}
	if err != nil {
		return fmt.Errorf("write fence marker: %w", err)
	}
	return nil
}

// touch creates an empty marker unless one exists. It needs no data block, so it usually works on a full disk.
func touch(snapDir string) error {
	f, err := os.OpenFile(Path(snapDir), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), wal.Disk{}.SyncDir(snapDir))
}

// Remove durably removes the marker in snapDir, if there is one.
func Remove(snapDir string) error {
	if err := datadir.Remove(snapDir, datadir.Fence); err != nil {
		return fmt.Errorf("remove fence marker: %w", err)
	}
	return nil
}
