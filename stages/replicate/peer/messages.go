package peer

import (
	"context"
	"io"

	"go.etcd.io/raft/v3/raftpb"
)

// Member is one other member, or a remote: somebody who may only be sent to.
type Member struct {
	ID   uint64
	URLs []string // peer URLs, tried in this order
}

// Membership is who is in the cluster now, this member included: a level, from apply's published view.
type Membership struct {
	Members []Member
	Removed []uint64 // ids that are barred for ever
}

// SnapshotStatus is how a snapshot that was sent ended.
type SnapshotStatus uint8

const (
	SnapshotDelivered SnapshotStatus = iota + 1
	SnapshotFailed
)

// Input is one batch for replicate, in order: received messages, or one event. Zero fields are absent.
type Input struct {
	Messages    []*raftpb.Message // received
	Unsent      []*raftpb.Message // accepted for sending but certainly not sent
	Unreachable uint64            // id of a peer that could not be reached for the last send
	Gone        uint64            // id of a peer whose process has died: see the package's invariants
	Snapshot    SnapshotStatus    // of the snapshot sent to peer To
	To          uint64
	// Removed says that the cluster has removed this member for ever, as peer To has answered: the member stops
	// itself. It comes once.
	Removed bool
}

// Inbox is where inputs go.
type Inbox interface {
	// Receive waits while the inbox is full.
	Receive(ctx context.Context, in Input) error
}

// Image is a database at the index of a snapshot, pinned until it is closed. Every WriteTo writes the same
// bytes, which a resumed transfer relies on.
//
// An Image may have a method Outdated() bool, which reports that keeping it costs more than sending a new snapshot.
type Image interface {
	Size() int64 // bytes that WriteTo writes
	io.WriterTo
	io.Closer
}

// Images are the databases of the snapshots that replicate offers to raft.
type Images interface {
	// Image returns the database whose consistent index is index, false when it is not held any more. Each
	// returned image is closed by the caller; several may be open at once.
	Image(index uint64) (Image, bool)
}

// Databases is where the database of a received snapshot is kept.
type Databases interface {
	// SaveDB reads the database of the snapshot at index to its end and makes it durable under its name.
	// A database that is already there is kept, and r is read to its end.
	// r may have a method Size() int64, which returns the size that the sender announced, or -1.
	SaveDB(index uint64, r io.Reader) (bytes int64, err error)
}
