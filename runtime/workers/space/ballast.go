package space

import (
	"errors"
	"os"
	"path/filepath"

	"sluice/internal/datadir"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
)

const (
	ballastBytesMax = 4 * mebibyte
	// logBallastName ends in .tmp, so that etcd ignores it.
	logBallastName = datadir.LogBallast
)

// ballast is a file without content that holds space for an emergency. The reserve is only a number, so another
// program can take all of it at once.
type ballast struct {
	path string
	held bool
}

// newBallast removes the file that a crash has left, which gives a start on a full volume some room.
func newBallast(v volume) ballast {
	b := ballast{path: filepath.Join(v.dir, logBallastName)}
	if v.database {
		b.path = filepath.Join(v.dir, snap.BallastName)
	}
	b.release()
	return b
}

// allocate is best effort: the member works without the file.
func (b *ballast) allocate(bytes int64) {
	f, err := wal.Disk{}.Open(b.path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	b.held = true
	if errors.Join(f.Allocate(bytes), f.Close()) != nil {
		b.release()
	}
}

func (b *ballast) release() {
	_ = os.Remove(b.path) // it may not exist
	b.held = false
}

// allocateBallast creates the missing ballast files of the volumes that have room for them.
func (s *Volumes) allocateBallast() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, v := range s.volumes {
		if bytes := min(v.reserve/4, ballastBytesMax); !s.ballasts[i].held && bytes > 0 && v.free-v.reserve > 4*bytes {
			s.ballasts[i].allocate(bytes)
		}
	}
}

func (s *Volumes) releaseBallast() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.ballasts {
		s.ballasts[i].release()
	}
}
