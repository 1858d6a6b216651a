// Package workers builds and runs the workers that share a member's status board: the fence, the scrubber, the three
// parts of repair, the roles controller, backups, the archive, and automatic compaction and defragmentation. Every
// worker has its rules in a package below this one.
//
// Workers are set up in the order in which a member comes to exist. New needs only the configuration. Open needs the
// member's identity and provides the board and the fence, which the stages use. Build follows the stages and precedes
// the network. A worker that no other component calls needs neither: its row in runtime/member/wiring.go builds it.
//
// # Rules for automatic actions
//
//   - A remedy needs evidence that it helps, and backs off. A retry never cancels an attempt in progress.
//   - Every state that a member enters by itself also ends by itself, even after a restart or when all members enter
//     it together. Where that is impossible, the log names the command that ends it.
//   - The threshold that triggers an irreversible action has a lower bound.
//   - A pinned transaction, log segment or share of memory that is held for someone else is released before it harms
//     other clients.
//   - A limit that stands for a time or a rate is measured, not assumed. It must hold from loopback to a round trip of
//     150 ms, and on volumes from 25 MiB/s or 150 operations a second upwards.
//   - Recovery workers add no entry type and change no etcd format. Detection is on by default; anything that changes
//     the membership or replaces data is opt-in.
package workers

import (
	"cmp"
	"context"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/backup/archive"
	"sluice/runtime/backup/restorable"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/autodefrag"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/repair"
	"sluice/runtime/workers/roles"
	"sluice/runtime/workers/scrub"
	"sluice/runtime/workers/system"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
	"sluice/tracing/metrics"
)

// Options configures how a member detects damage, replaces lost members and keeps backups. The zero value turns
// all of it off.
type Options struct {
	LearnerFirst     bool          // add new members as learners, and promote them once they are stable
	LearnerRole      string        // "voter", "standby" or "replica"; empty means "voter"
	ReplaceDeadAfter time.Duration // silence after which a standby replaces a voter

	BackupDir      string
	BackupInterval time.Duration
	BackupKeep     int // number of this member's backups to keep; 0 keeps all

	Archive archive.Options
	Pin     restorable.Pin // of an --initial-restore that the backups and the archive will outdate

	ScrubInterval time.Duration // pause between scrub passes
	AutoRepair    bool
	AutoDefrag    bool

	CompactNearQuota bool          // compact when the database nears its quota
	CompactRetention time.Duration // of history, which those compactions keep
}

// Role returns what the member is meant to become while it is a learner.
func (o Options) Role() announce.Role { return cmp.Or(announce.Role(o.LearnerRole), announce.Voter) }

// Config describes a member.
type Config struct {
	Options
	SnapDir           string
	ForceNewCluster   bool
	RepairsItself     bool // AutoRepair is set, and the member can download a database at its next start
	LearnersMax       int
	LearnerPromoteLag uint64

	Auto                                *join.Options // nil without --initial-cluster-state=auto
	InitialCluster, InitialClusterToken string
	Audit                               func(action string, member uint64)

	Network     Network
	Space       Space
	SpaceStatus func() *announce.Space
	LastSpace   func() *announce.Space              // does not measure
	RaftStatus  func() (stored uint64, cutOff bool) // see announce.Status
	Applied     func() uint64                       // the published index
	Stored      func() uint64                       // the last committed entry in the WAL
	AwaitStored func(ctx context.Context, index uint64) error
	Watched     func() int64 // see announce.Status
	Metrics     *metrics.Metrics
}

// Network reaches the other members.
type Network interface {
	repair.Network
	// PeersVerified reports whether every incoming peer connection must present a verified certificate.
	PeersVerified() bool
	// Rival reports whether a peer's lineage shows that it belongs to another cluster with the same ID.
	Rival(lineage string) bool
}

// Space returns an error if a copy of the database cannot take that many more bytes; see space.Volumes.
type Space interface {
	CheckSpill(bytes int64) error
	CheckCopy(bytes int64) error
	CheckAutoDefrag(bytes int64, alarmed bool) error
	CheckBackup(dir string, bytes int64) error
	CheckRepair(bytes int64) error
}

// Member is what the workers need of a built member.
type Member interface {
	autodefrag.Member
	archive.Member
	Term() uint64
	AwaitsFollowers() bool
	CommitIndex() uint64
	Applied(ctx context.Context, index uint64) error
	Snapshot(ctx context.Context) (size int64, database io.ReadCloser, err error)
}

// Stages connects the workers to the pipeline.
type Stages struct {
	Member   Member
	Store    *apply.Stage
	Raft     roles.Raft
	Alarms   system.Alarms
	Ready    <-chan struct{} // closed once the member has joined its cluster
	Requests *courtesy.Requests
	Draining func() bool   // the database is waiting for its readers to finish
	NextID   func() uint64 // of a request
	// Propose proposes one of the member's own requests and waits for its result.
	Propose func(ctx context.Context, r *pb.InternalRaftRequest) (wire.Result, error)
	// ClearAlarms disarms the CORRUPT alarms that end with this member's fence.
	ClearAlarms func() error
}

// Set holds the workers of one member. After Build, it is safe for concurrent use.
type Set struct {
	cfg Config

	// Set by Open.
	env       worker.Env
	clusterID uint64
	Board     *announce.Board
	Fence     *fence.Fence
	Guard     *fence.Guard
	// archiving is nil without an archive URL. BuildArchive completes it.
	archiving *archive.Config

	// Set by Build.
	stages    Stages
	Scrubber  *scrub.Scrubber
	Roles     *roles.Controller
	Host      *join.Host      // nil without Config.Auto
	Promotion *join.Promotion // nil without Config.Auto, and for a replica
	donor     *repair.Donor
	arbiter   *repair.Arbiter
	requester *repair.Requester  // nil unless the member repairs itself
	defrag    *autodefrag.Worker // nil without AutoDefrag and CompactNearQuota
	archive   *archive.Stage     // nil without an archive URL
}

// New returns workers of which only CheckCopy may be used before Open.
func New(cfg Config) *Set { return &Set{cfg: cfg} }

// Open creates the board and restores the fence. existing says that the log existed before this start.
func (w *Set) Open(env worker.Env, clusterID uint64, existing bool) error {
	w.env, w.clusterID = env, clusterID
	w.Board = announce.New(env, announce.Config{
		Network: w.cfg.Network, Role: w.cfg.Role(), Space: w.cfg.SpaceStatus,
		// Peers take an announced entry to be on this member's disk.
		Applied: func() uint64 { return min(w.cfg.Applied(), w.cfg.Stored()) },
		Watched: w.cfg.Watched, Raft: w.cfg.RaftStatus,
	})
	if err := w.openArchive(clusterID); err != nil {
		return err
	}
	if err := w.openFence(clusterID, existing); err != nil {
		return err
	}
	w.openGuard()
	return nil
}

// Build creates the remaining workers.
func (w *Set) Build(stages Stages) {
	w.stages = stages
	w.Guard.FenceUnidentified() // before the scrubber, which then requests a pass
	w.buildRoles()
	w.buildScrubber()
	w.buildRepairs()
	w.buildAutoDefrag()
}

// off is a worker that is turned off.
func off(context.Context) error { return nil }

// Calls returns the peer calls that the workers serve, by name.
func (w *Set) Calls() map[string]func(request []byte) ([]byte, error) {
	return map[string]func([]byte) ([]byte, error){
		announce.Call:     w.Board.Serve,
		scrub.Call:        w.Scrubber.Serve,
		repair.CallPermit: w.arbiter.Serve,
		repair.CallOffer:  w.donor.ServeOffer,
	}
}

// Streams is like Calls, for the calls whose responses have no size limit.
func (w *Set) Streams() map[string]func(ctx context.Context, request []byte, response io.Writer) error {
	return map[string]func(context.Context, []byte, io.Writer) error{repair.StreamCopy: w.donor.ServeCopy}
}

func (w *Set) connected(id uint64) bool { return !w.cfg.Network.ActiveSince(id).IsZero() }

// barrier returns once the member has applied everything that was committed before the call.
func (w *Set) barrier(ctx context.Context) error { return w.stages.Member.Barrier(ctx, nil) }
