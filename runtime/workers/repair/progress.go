package repair

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"sluice/internal/datadir"
	"sluice/runtime/workers/fence"
)

// OldDatabase returns the path at which a repair keeps the database that it has replaced.
func OldDatabase(snapDir string) string { return filepath.Join(snapDir, datadir.BeforeRepair) }

// checkFirst refuses a repair while the database that an earlier one replaced is still there.
func checkFirst(snapDir string) error {
	if old := OldDatabase(snapDir); exists(old) {
		return fmt.Errorf("an earlier repair left %s: check the disk, then move or delete that file to allow "+
			"another repair", old)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// savedProgress is the part of the fence marker that carries a repair across restarts.
type savedProgress struct {
	// Index is that of a verified copy, or 0 before there is one. The repair is committed once the log begins there.
	Index uint64 `json:"index"`
}

func progressAt(index uint64) json.RawMessage {
	return json.RawMessage(`{"index":` + strconv.FormatUint(index, 10) + `}`)
}

// Request makes the next start of a fenced member repair its database.
func Request(f *fence.Fence) error {
	return f.Update(func(m *fence.Marker) { m.Repair = progressAt(0) })
}

// markerFor returns the marker of a member that failure has stopped or kept from starting. It keeps an earlier
// verdict: a failure must not turn an outvoted member into one that is fenced only as a precaution.
func markerFor(snapDir string, failure error) fence.Marker {
	m, fenced := fence.Read(snapDir)
	if !fenced || m.Precautionary() {
		m.Reason, m.Time = fence.Damaged, time.Now().UTC()
		m.Detail = describeFailure(failure)
	}
	return m
}

// remedyError is an error whose text ends with the advice to replace the member, which a repair makes unnecessary.
type remedyError interface {
	error
	WithoutRemedy() error
}

// describeFailure returns the text of failure without that advice.
func describeFailure(failure error) string {
	advised, ok := errors.AsType[remedyError](failure)
	if !ok {
		return failure.Error()
	}
	prefix, _, _ := strings.Cut(failure.Error(), advised.Error()) // what wrapped it, such as the stage's name
	return prefix + describeFailure(advised.WithoutRemedy())
}

func peerURLs(peers []fence.Peer) (urls []string) {
	for _, p := range peers {
		urls = append(urls, p.URLs...)
	}
	return urls
}
