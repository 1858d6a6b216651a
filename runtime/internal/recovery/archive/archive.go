package archive

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"filippo.io/age"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/runtime/internal/announce"
	"sluice/runtime/internal/recovery/archive/format"
	"sluice/runtime/internal/recovery/archive/store"
	"sluice/runtime/internal/worker"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
	"sluice/tracing"
)

// stopTimeout bounds the upload of the last entries when the member stops.
const stopTimeout = 2 * time.Second

// Options are the archive's settings.
type Options struct {
	store.Location               // an empty URL turns the archive off
	Recipients     string        // comma-separated age public keys; empty for no encryption
	Keep           time.Duration // how far back a restore must reach; 0 keeps everything
}

// Open validates the options and returns what they name. It neither writes nor uses the network.
func (o Options) Open() (s store.Store, recipients []age.Recipient, err error) {
	if o.Recipients != "" {
		lines := strings.NewReplacer(",", "\n", " ", "").Replace(o.Recipients)
		recipients, err = age.ParseRecipients(strings.NewReader(lines))
		if err == nil { // some kinds of keys cannot be combined
			err = (&format.Encoder{Recipients: recipients}).Begin()
		}
		if err != nil { // its text is left out, because it may quote a private key
			return nil, nil, errors.New("--archive-recipient must be public keys from age-keygen, all of one kind")
		}
	}
	s, err = store.Open(o.Location)
	return s, recipients, err
}

// Check returns the error of Open, or nil if the archive is off.
func (o Options) Check() (err error) {
	if o.URL != "" {
		_, _, err = o.Open()
	}
	return err
}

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
	Store      store.Store
	Recipients []age.Recipient
	Keep       time.Duration

	ClusterID   uint64
	SnapDir     string // holds the history's name
	LeaseTTLMin int64
	Feed        *Feed
	NewReader   func() LogReader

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
	core    core
	marks   []mark
	saved   string // the history in the file
	logged  announce.Archive
	epoch   int
	work    context.Context // of the epoch's jobs
	cancel  context.CancelFunc
	writer  *segmentWriter // nil until the epoch's first segment
	base    *baseWriter    // of the base in flight
	running sync.WaitGroup

	results chan func(now time.Time) // from the jobs, to run on Run's goroutine
}

// New returns a stage. It must be called before apply runs.
func New(env worker.Env, cfg Config, log Log) *Stage {
	s := &Stage{env: env, cfg: cfg, results: make(chan func(time.Time))}
	s.saved = s.loadHistory()
	s.core = core{id: env.ID, keep: cfg.Keep, election: env.Election, history: s.saved}
	s.core.observe([]mark{cfg.Feed.resume(log)})
	s.publish(time.Now())
	return s
}

// Mailbox returns the stage's mailbox.
func (s *Stage) Mailbox() mailbox.Metered { return s.cfg.Feed.box }

// Close makes Run upload the remaining entries and return. apply must have ended.
func (s *Stage) Close() { s.cfg.Feed.box.Close() }

// Run is the stage. A failure of the store never ends it.
func (s *Stage) Run(ctx context.Context) error {
	s.beginEpoch(ctx)
	defer s.end()
	ticker := tracing.NewTicker(uploadInterval)
	defer ticker.Stop()
	in, ready := s.cfg.Feed.box.Receiver(), s.cfg.Ready
	var deadline <-chan time.Time // set once the mailbox is closed
	for wake := in.Ready(); ; {
		select {
		case <-wake:
		case <-ticker.C:
		case <-ready:
			ready = nil
		case result := <-s.results:
			result(time.Now())
		case <-deadline:
			s.env.Log.Warn("stopping before the last entries are archived")
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
		if deadline == nil && s.receive(in) {
			wake, deadline = nil, time.After(stopTimeout)
		}
		state := s.cluster(ready == nil, deadline != nil)
		due := s.core.step(state)
		if s.epoch != s.core.epoch {
			s.endEpoch()
			s.beginEpoch(ctx)
		}
		s.publish(state.now)
		s.start(due)
		if deadline != nil && !s.core.busy() {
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
		eligible: ready && s.cfg.Member.Fenced() == nil, suspect: s.cfg.Board.Local().Mismatch, stopping: stopping,
	}
	_, c.databaseBytes = s.cfg.Database.Size()
	for _, m := range list {
		if status, ok := s.cfg.Board.Peer(m.ID); ok && s.cfg.Connected(m.ID) && m.ID != s.env.ID &&
			status.Archive != nil && !status.Fenced && (status.Archive.History == "" || s.owns(status.Archive.History)) {
			c.peers[m.ID] = *status.Archive
		}
	}
	return c
}

// publish announces the core's state, and records what has changed.
func (s *Stage) publish(now time.Time) {
	status := s.core.status(now)
	s.cfg.Board.Update(func(local *announce.Status) { local.Archive = &status })
	s.cfg.Metrics.set(status)
	if s.saved != status.History {
		s.saved = status.History
		s.env.Log.Info("the archive has a new history", zap.String("history", s.saved))
		if err := s.saveHistory(s.saved); err != nil {
			s.env.Log.Warn("cannot record the archive's history; a restart may begin another", zap.Error(err))
		}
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

// start runs each job on a goroutine of its own, so that a slow store never keeps the mailbox from being read.
func (s *Stage) start(due jobs) {
	ctx, c := s.work, &s.core
	history, cursor, terms := c.history, c.cursor, c.newest().terms
	if due.survey {
		s.running.Go(func() {
			found, err := s.survey(ctx, history, terms)
			s.report(ctx, err, func(now time.Time) { c.surveyed(now, found, err) })
		})
	}
	if due.segment != nil {
		if s.writer == nil {
			s.writer = &segmentWriter{reader: s.cfg.NewReader(), encoder: format.Encoder{Recipients: s.cfg.Recipients}}
		}
		w := s.writer
		s.running.Go(func() {
			end, bytes, err := s.uploadSegment(ctx, w, history, cursor, due.segment)
			s.report(ctx, err, func(now time.Time) { c.uploaded(now, end, bytes, err) })
		})
	}
	if due.parts {
		w := s.newBaseWriter(ctx, history)
		s.base = w
		s.running.Go(func() {
			err := w.uploadParts(func(root format.Position) { s.report(ctx, nil, func(time.Time) { c.pinned(root) }) })
			s.report(ctx, err, func(now time.Time) { c.partsUploaded(now, w.base.Point, err) })
		})
	}
	if w := s.base; due.manifest {
		s.base = nil
		s.running.Go(func() {
			err := w.uploadManifest()
			s.report(ctx, err, func(now time.Time) { c.based(now, err) })
		})
	}
	if due.prune {
		s.running.Go(func() {
			err := s.prune(ctx, history)
			if err != nil && ctx.Err() == nil {
				s.env.Log.Warn("cannot prune the archive", zap.Error(err))
			}
			s.report(ctx, err, c.pruned)
		})
	}
}

// report passes a job's result to the core, unless the job's epoch has ended.
func (s *Stage) report(ctx context.Context, failure error, result func(now time.Time)) {
	select {
	case <-ctx.Done():
	case s.results <- func(now time.Time) {
		if ctx.Err() != nil {
			return
		}
		if errors.Is(failure, errGap) {
			s.env.Log.Warn("starting a new chain in the archive", zap.Error(failure))
		} else if failure != nil {
			s.cfg.Metrics.failures.Inc()
		}
		result(now)
	}:
	}
}

// barrier returns once a quorum has confirmed that the member is up to date.
func (s *Stage) barrier(ctx context.Context) error {
	ctx, cancel := worker.UntilStop(ctx, s.env)
	defer cancel()
	ctx, expire := context.WithTimeout(ctx, s.env.RequestTimeout)
	defer expire()
	if err := s.cfg.Member.Barrier(ctx, nil); err != nil {
		return fmt.Errorf("confirm with a quorum that this member is up to date: %w", err)
	}
	return nil
}

// put completes the encoder's object and stores it.
func (s *Stage) put(ctx context.Context, e *format.Encoder, name string) error {
	object, err := e.Finish(name)
	if err = errors.Join(err, s.cfg.Member.Fenced(), s.cfg.CheckRoom(int64(len(object)))); err != nil {
		return err
	}
	if err := s.cfg.Store.Put(ctx, name, object); err != nil {
		return fmt.Errorf("upload: %w", err)
	}
	s.cfg.Metrics.objects.Inc()
	s.cfg.Metrics.bytes.Add(float64(len(object)))
	return nil
}
