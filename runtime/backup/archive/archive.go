package archive

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"filippo.io/age"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/internal/periodic"
	"sluice/mailbox"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
	"sluice/tracing"
)

// stopTimeout bounds the upload of the last entries when the member stops.
const stopTimeout = 2 * time.Second

// Member is the state of the member that the stage belongs to.
type Member interface {
	Leader() uint64
	Term() uint64
	Fenced() error
	Barrier(ctx context.Context, trip *tracing.Trip) error
}

// Database is the applied state.
type Database interface {
	Revision() int64
	Size() (total, inUse int64)
	Snapshot(ctx context.Context) (*backend.SnapshotStream, error)
}

// LogReader reads durable entries from the WAL; see wal.Reader.
type LogReader interface {
	Read(first, last uint64, terms []wire.TermRun, bytesMax int64) ([]*raftpb.Entry, error)
	Close()
}

// Config connects the stage to its member.
type Config struct {
	// Set by Configure.
	Store          store.Store
	Create         func() error // prepares a store that this cluster has never used
	Location       string       // identifies the store
	Recipients     []age.Recipient
	Keys           string // their fingerprint
	MayBePlain     bool
	Keep, Interval time.Duration
	Wall           func(now time.Time) time.Time // the wall clock's reading

	ClusterID    uint64
	SnapDir      string // holds the history's name and the saved state
	LeaseTTLMin  int64
	SharesVolume bool // the store is on the data volume, so bases are paced
	Feed         *Feed
	NewReader    func() LogReader
	AwaitStored  func(ctx context.Context, index uint64) error // until a reader can find that applied entry

	Member    Member
	Database  Database
	Board     *announce.Board
	Members   func() []members.Member
	Connected func(id uint64) bool
	Applied   func() uint64
	Ready     <-chan struct{}
	CheckRoom func(bytes int64) error // before each object
	Metrics   Metrics
}

// Stage is the archive of one member.
type Stage struct {
	env worker.Env
	cfg Config

	// Owned by Run.
	core          core
	marks         []mark
	saved         saved
	orphans       orphans
	location      string // see saved.Location
	recordingStop bool
	// announcer is the last leader that has announced a status. etcd announces none.
	announcer uint64
	logged    announce.Archive
	epoch     int
	work      context.Context // of the epoch's jobs
	cancel    context.CancelFunc
	writer    *segmentWriter // nil until the epoch's first segment
	base      *baseWriter    // of the base in flight
	running   sync.WaitGroup

	results chan func(now time.Time) // from the jobs, to run on Run's goroutine
	keep    atomic.Int64             // SetKeep writes it, and Run passes it to the core
}

// New returns a stage. It must be called before apply runs.
func New(env worker.Env, cfg Config, log Log) *Stage {
	s := &Stage{env: env, cfg: cfg, results: make(chan func(time.Time))}
	s.core = core{
		id: env.ID, keep: cfg.Keep, interval: cfg.Interval, election: env.Election,
		keys: cfg.Keys, mayBePlain: cfg.MayBePlain,
	}
	s.SetKeep(cfg.Keep)
	s.load(log)
	now := time.Now()
	s.core.clock.read(now, cfg.Wall(now))
	s.core.observe([]mark{cfg.Feed.resume(log)})
	s.publish(now)
	return s
}

// SetKeep changes Config.Keep. Any goroutine may call it.
func (s *Stage) SetKeep(d time.Duration) { s.keep.Store(int64(d)) }

// Mailbox returns the stage's mailbox.
func (s *Stage) Mailbox() mailbox.Metered { return s.cfg.Feed.box }

// Close makes Run upload the remaining entries and return. apply must have ended.
func (s *Stage) Close() { s.cfg.Feed.box.Close() }

// RequestBase asks the cluster's uploader for a base that has the entry at index.
func (s *Stage) RequestBase(ctx context.Context, index uint64) error {
	select {
	case s.results <- func(time.Time) { s.core.want(index) }:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Run is the stage. A failure of the store never ends it.
func (s *Stage) Run(ctx context.Context) error {
	s.beginEpoch(ctx)
	defer s.end()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.location != s.cfg.Location {
		s.startMove(ctx)
	}
	ticker := periodic.NewTicker(tick)
	defer ticker.Stop()
	in, ready := s.cfg.Feed.box.Receiver(), s.cfg.Ready
	var deadline <-chan time.Time // set once the mailbox is closed
	for wake := in.Ready(); ; {
		s.core.keep = time.Duration(s.keep.Load())
		var result func(time.Time)
		select {
		case <-wake:
		case <-ticker.C:
		case <-ready:
			ready = nil
		case result = <-s.results:
		case <-deadline:
			if s.core.busy() {
				s.env.Log.Warn("stopping before the last entries are archived")
			}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
		now := time.Now()
		s.core.clock.read(now, s.cfg.Wall(now))
		stops := deadline == nil && s.receive(in)
		if stops {
			wake, deadline = nil, time.After(stopTimeout)
		}
		if result != nil {
			result(now)
		}
		state := s.cluster(ready == nil, deadline != nil)
		due := s.core.step(state)
		if s.epoch != s.core.epoch {
			s.endEpoch()
			s.beginEpoch(ctx)
		}
		s.publish(state.now)
		s.start(due)
		if stops {
			s.startStopRecord(ctx, state)
		}
		if deadline != nil && !s.core.busy() && !s.recordingStop {
			return nil
		}
	}
}

// receive empties the mailbox and reports whether it is closed.
func (s *Stage) receive(in mailbox.Receiver[mark]) (closed bool) {
	for {
		marks, err := in.TryReceive(s.marks[:0])
		if len(marks) == 0 {
			return err != nil
		}
		s.marks = marks
		s.core.observe(marks)
	}
}

func (s *Stage) cluster(ready, stopping bool) cluster {
	list := s.cfg.Members()
	c := cluster{
		now: time.Now(), leader: s.cfg.Member.Leader(), members: len(list), peers: map[uint64]announce.Archive{},
		ready: ready, fenced: s.cfg.Member.Fenced() != nil, suspect: s.cfg.Board.Local().Mismatch, stopping: stopping,
		keeps: map[uint64]announce.Keeps{},
	}
	_, c.databaseBytes = s.cfg.Database.Size()
	if c.leader != 0 && c.leader != s.env.ID {
		_, fresh := s.cfg.Board.Peer(c.leader)
		if fresh {
			s.announcer = c.leader
		}
		c.outOfTouch = !s.cfg.Connected(c.leader) || !fresh && s.announcer == c.leader
	}
	for _, m := range list {
		c.keeps[m.ID] = nil
		if !m.IsLearner {
			c.voters, c.voter = c.voters+1, c.voter || m.ID == s.env.ID
		}
		status, ok := s.cfg.Board.Peer(m.ID)
		if !ok || m.ID == s.env.ID {
			continue
		}
		if a := status.Archive; a != nil && a.Keeps != nil {
			c.keeps[m.ID] = *a.Keeps
		}
		c.behind = c.behind || m.ID == c.leader && status.Applied > s.cfg.Applied()
		if a := status.Archive; a != nil && s.cfg.Connected(m.ID) && !status.Fenced && (a.History == "" || s.owns(a.History)) {
			c.peers[m.ID] = *a
		}
	}
	return c
}

// publish announces the core's state, and records what has changed.
func (s *Stage) publish(now time.Time) {
	status := s.core.status(now)
	s.cfg.Board.Update(func(local *announce.Status) { local.Archive = &status })
	s.cfg.Metrics.set(status, s.core.base.Time, s.core.oldest)
	s.save()
	if status.Problem != "" && s.logged.Problem == "" {
		s.env.Log.Warn("the archive needs attention", zap.String("problem", status.Problem))
	}
	switch was := s.logged; {
	case status.Uploading && !was.Uploading:
		s.env.Log.Info("became the archive's uploader")
	case !status.Uploading && was.Uploading:
		s.env.Log.Info("no longer the archive's uploader")
	case status.Error != "" && was.Error == "":
		s.env.Log.Warn("cannot upload to the archive; retrying", zap.String("error", status.Error))
	case status.Error == "" && was.Error != "":
		s.env.Log.Info("uploading to the archive again")
	}
	s.logged = status
}

func (s *Stage) beginEpoch(ctx context.Context) {
	s.epoch = s.core.epoch
	s.work, s.cancel = context.WithCancel(ctx)
}

func (s *Stage) endEpoch() {
	s.cancel()
	if w := s.writer; w != nil {
		s.running.Go(w.close)
	}
	s.writer, s.base = nil, nil
}

// end cancels the jobs. It does not wait long for them, because a call to a dead file system cannot be cancelled.
func (s *Stage) end() {
	s.endEpoch()
	ended := make(chan struct{})
	go func() {
		s.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(stopTimeout / 2):
	}
}
