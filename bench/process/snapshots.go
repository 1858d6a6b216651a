package process

import (
	"bytes"
	"errors"
	"io"
	"sync"
)

// SnapshotFault is how Links disturb the snapshot transfers to a member. Other peer traffic is not affected.
type SnapshotFault int

const (
	// SnapshotsPass leaves transfers alone.
	SnapshotsPass SnapshotFault = iota
	// SnapshotsBreak closes the connection after the first few KiB of each transfer.
	SnapshotsBreak
	// SnapshotsRefused responds with status 500, as a member does that cannot store the database.
	SnapshotsRefused
)

const (
	snapshotRequest = "POST /raft/snapshot "
	snapshotRefusal = "HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
	// brokenAfterBytes is small, so that a sender that resumes its transfer needs many attempts.
	brokenAfterBytes = 8 << 10
)

var errTransferBroken = errors.New("snapshot transfer broken on purpose")

// snapshotFaults holds the faults and the number of disturbed transfers, by receiving member.
type snapshotFaults struct {
	mu        sync.Mutex
	faults    map[string]SnapshotFault
	disturbed map[string]int
}

// DisturbSnapshots applies fault to the snapshot transfers to the named member that start from now on.
func (l *Links) DisturbSnapshots(to string, fault SnapshotFault) {
	s := &l.snapshots
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.faults == nil {
		s.faults, s.disturbed = map[string]SnapshotFault{}, map[string]int{}
	}
	s.faults[to] = fault
}

// DisturbedSnapshots returns how many transfers to the named member were broken or refused.
func (l *Links) DisturbedSnapshots(to string) int {
	l.snapshots.mu.Lock()
	defer l.snapshots.mu.Unlock()
	return l.snapshots.disturbed[to]
}

// begin returns the fault for a transfer that is starting, and counts it.
func (s *snapshotFaults) begin(to string) SnapshotFault {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.faults[to] != SnapshotsPass {
		s.disturbed[to]++
	}
	return s.faults[to]
}

// snapshotFilter reads the requests of one connection and disturbs a snapshot transfer among them. Peers do not
// pipeline requests, so a request line starts a read.
type snapshotFilter struct {
	requests  io.Reader
	responses io.Writer
	faults    *snapshotFaults
	to        string

	breaking  bool
	leftBytes int // until the break
}

func (f *snapshotFilter) Read(p []byte) (int, error) {
	n, err := f.requests.Read(p)
	if bytes.HasPrefix(p[:n], []byte(snapshotRequest)) {
		switch f.faults.begin(f.to) {
		case SnapshotsRefused:
			// Discard the body until the sender hangs up. Closing first could lose the response.
			_, err := io.WriteString(f.responses, snapshotRefusal)
			_, drained := io.Copy(io.Discard, f.requests)
			return 0, errors.Join(errTransferBroken, err, drained)
		case SnapshotsBreak:
			f.breaking, f.leftBytes = true, brokenAfterBytes
		}
	}
	if f.breaking {
		if n >= f.leftBytes {
			return f.leftBytes, errTransferBroken
		}
		f.leftBytes -= n
	}
	return n, err
}
