// Package bootstrap opens a member's data directory. On the first start it creates or joins a cluster. On later
// starts it checks that the log and the database belong together and repairs what a crash left incomplete.
//
// Call Open, load the membership from the database, then call Reconcile. The Storage then holds raft's initial state.
//
// The checks come before the first repair, so the data of a directory or cluster that Sluice does not fully
// understand is left unchanged.
package bootstrap

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/runtime/peercall"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/persist/snap"
	"sluice/stages/persist/wal"
	"sluice/stages/replicate/peer/ask"
)

// Config describes the member to open. Fields without a comment mean the same as in member.Config.
type Config struct {
	Name                string
	AdvertisePeerURLs   []string
	InitialCluster      string
	InitialClusterToken string
	NewCluster          bool
	Forced              bool // by --force-new-cluster
	LearnersMax         int  // --max-learners
	Version             members.Version
	Logger              *zap.Logger

	DataDir   string
	MemberDir string // inside DataDir
	SnapDir   string // inside MemberDir
	Backend   backend.Config
	WAL       wal.Config // Disk, Clock and UnsafeNoFsync also apply to snapshot files

	Peers          Peers
	RequestTimeout time.Duration // for requests to Peers
	Resolver       Resolver      // required
	LookUp         func(ctx context.Context) (initialCluster string, err error)
	Founders       Founders
	// Seek, if set, decides in place of NewCluster where a member without data belongs. previous has the IDs of its log.
	Seek func(ctx context.Context, previous Place) (Place, error)
	// CheckNothingSaved, if set, must succeed before NewCluster founds a cluster that is not running yet.
	CheckNothingSaved func(ctx context.Context) error

	discovered func() (identity, error) // the outcome of discoverEarly, if it has run
}

// Peers queries the members of a running cluster.
type Peers interface {
	peercall.VersionClient
	Cluster(ctx context.Context, urls []string) (id uint64, members []ask.Member, err error)
	DowngradeEnabled(ctx context.Context, urls []string) (bool, error)
}

// Resolver resolves "host:port" to "ip:port".
type Resolver interface {
	Resolve(ctx context.Context, hostPort string) (string, error)
}

// Founders is a discovery service. Join registers this member and waits for the complete initial cluster.
type Founders interface {
	Join(ctx context.Context, id uint64, self string) (initialCluster string, err error)
}

// Storage is an open data directory and the raft state recovered from it. Its fields do not change once the member
// runs.
type Storage struct {
	cfg *Config

	Backend *backend.Backend
	Snap    *snap.Dir
	WAL     *wal.WAL

	MemberID, ClusterID uint64
	Existing            bool // the log existed before this start

	Index, Term uint64 // of the snapshot at which the log starts
	HardState   wal.HardState
	Entries     []*raftpb.Entry // after Index

	// InitialMembers is the cluster that this start creates or joins. It is nil on later starts.
	InitialMembers []members.Member
	Place          Place // the result of Config.Seek, if this start has called it
}

// LastIndex returns the index of the last recovered entry.
func (s *Storage) LastIndex() uint64 { return s.Index + uint64(len(s.Entries)) }

// KnownMembers returns the members to connect to: those of t, plus the initial members until the log has added them
// all to t. Without these connections a new member would never receive that log.
func (s *Storage) KnownMembers(t *members.Table) []members.Member {
	_, local := t.Get(s.MemberID)
	if local && (s.LastIndex() == 0 || len(t.List()) >= len(s.InitialMembers) || len(t.RemovedIDs()) > 0) {
		return t.List()
	}
	list := slices.Clone(t.List())
	for _, m := range s.InitialMembers {
		if _, ok := t.Get(m.ID); !ok && !t.Removed(m.ID) {
			list = append(list, m)
		}
	}
	return list
}

// CheckFiles returns an error if the log or the database was removed or replaced since it was opened.
func (s *Storage) CheckFiles(ctx context.Context) error {
	err := s.WAL.CheckFiles()
	if err == nil {
		if err = s.Backend.CheckFile(ctx); err != nil {
			err = lostError{err}
		}
	}
	if err != nil {
		return &stateError{cause: err, remedy: "move the original back if it still exists"}
	}
	return nil
}

// Abandon closes the open files without flushing the log.
func (s *Storage) Abandon() {
	if s.WAL != nil {
		s.WAL.Abandon()
	}
	if s.Backend != nil {
		_ = s.Backend.Close() // nothing was written, and the caller reports the original error
	}
}
