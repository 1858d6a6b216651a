package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
	"sluice/runtime/backup/archive/store"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer"
	"sluice/stages/wire"
	"sluice/tracing"
)

const simulatedElection = 2 * time.Second

// committed is an entry of the model.
type committed struct {
	entry      *raftpb.Entry
	at         time.Time // the true time
	revision   int64
	key, value string // of a put
}

// simCluster is one line of committed entries. Consensus is not simulated: its members share a real apply stage and
// database, and each runs its own archive stage.
type simCluster struct {
	discard
	world   *world
	members []*simMember
	apply   *apply.Stage
	in      *mailbox.Mailbox[apply.Message]
	applied chan struct{}
	close   func()
	foreign []string // histories that this cluster must leave alone

	leader, term atomic.Uint64

	mu     sync.Mutex
	log    []committed // log[i] has the index i+1
	purged uint64
}

// discard ignores the outputs of apply.
type discard struct{}

func (discard) Events(context.Context, wire.EventBatch) error     { return nil }
func (discard) Leases(context.Context, []apply.LeaseChange) error { return nil }
func (discard) Complete([]wire.Result)                            {}
func (discard) Acknowledge(apply.Ack)                             {}
func (discard) RaiseNoSpace()                                     {}

func (c *simCluster) Published(uint64) {
	select {
	case c.applied <- struct{}{}:
	default:
	}
}

// newCluster returns a cluster that has committed log, with stopped members.
func (w *world) newCluster(size int, log []committed) *simCluster {
	dir, err := os.MkdirTemp(w.dir, "")
	must(w.t, err)
	db, err := backend.Open(backend.Config{
		Path: filepath.Join(dir, "db"), UnsafeNoFsync: true, MappingBytes: 1 << 26, BatchInterval: time.Minute,
	})
	must(w.t, err)
	c := &simCluster{world: w, in: mailbox.New[apply.Message](mailbox.Config{}), applied: make(chan struct{}, 1)}
	c.apply, err = apply.New(apply.Config{
		Log: c.in.Receiver(), Out: c, Backend: db, CheckpointEntries: 1 << 40,
		ServerVersion: members.Version{Major: 3, Minor: 7},
	})
	must(w.t, err)
	ctx, cancel := context.WithCancel(w.t.Context())
	var loops sync.WaitGroup
	loops.Go(func() { _ = db.Run(ctx) })
	loops.Go(func() { _ = c.apply.Run(ctx) })
	<-c.applied
	c.close = sync.OnceFunc(func() {
		for _, m := range c.members {
			m.kill()
		}
		cancel()
		loops.Wait()
		c.apply.Close()
		_ = db.Close() // its context has ended
	})
	for _, e := range log {
		c.term.Store(e.entry.GetTerm())
		c.append(e, e.entry)
	}
	for id := range uint64(size) {
		m := &simMember{cluster: c, id: id + 1, dir: filepath.Join(dir, fmt.Sprint(id+1)), recipients: w.recipients}
		m.learner = id > 0 && w.random.IntN(3) == 0
		m.applied.Store(uint64(len(log)))
		must(w.t, os.Mkdir(m.dir, 0o700))
		c.members = append(c.members, m)
	}
	return c
}

// append commits e. The database gets stored, which differs from e if it is damaged.
func (c *simCluster) append(e committed, stored *raftpb.Entry) {
	must(c.world.t, c.in.Sender(mailbox.Wait).Send(c.world.t.Context(), apply.Batch{Entries: []*raftpb.Entry{stored}}))
	<-c.applied
	e.revision = c.apply.Revision()
	c.mu.Lock()
	c.log = append(c.log, e)
	c.mu.Unlock()
	for _, m := range c.members {
		m.catchUp()
	}
}

func (c *simCluster) entry(put *pb.PutRequest) *raftpb.Entry {
	index := uint64(len(c.log) + 1)
	if put == nil {
		return wire.NewEntry(raftpb.EntryNormal, c.term.Load(), index, nil)
	}
	data, err := proto.Marshal(&pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: index}, Put: put})
	must(c.world.t, err)
	return wire.NewEntry(raftpb.EntryNormal, c.term.Load(), index, data)
}

// noop commits an entry that changes nothing.
func (c *simCluster) noop() {
	e := c.entry(nil)
	c.append(committed{entry: e, at: time.Now()}, e)
}

// put commits a random value, if there is a leader.
func (c *simCluster) put(bytes int, damaged bool) {
	if c.leader.Load() == 0 {
		return
	}
	random := c.world.random
	key, value := fmt.Sprint("k", random.IntN(4)), make([]byte, bytes)
	_, _ = rand.NewChaCha8([32]byte{byte(random.Uint32()), byte(len(c.log)), byte(random.Uint32())}).Read(value)
	e := committed{at: time.Now(), key: key, value: string(value)}
	e.entry = c.entry(&pb.PutRequest{Key: []byte(key), Value: value})
	if damaged {
		value[0] ^= 1
	}
	c.append(e, c.entry(&pb.PutRequest{Key: []byte(key), Value: value}))
}

// elect makes a random reachable member the leader.
func (c *simCluster) elect() {
	up := slices.DeleteFunc(slices.Clone(c.members), func(m *simMember) bool { return !m.reachable() || m.learner })
	c.leader.Store(0)
	if len(up) > 0 {
		c.term.Add(1)
		c.leader.Store(up[c.world.random.IntN(len(up))].id)
		c.noop()
	}
}

// at returns the last entry that was committed by t, or the zero value.
func (c *simCluster) at(t time.Time) committed {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := sort.Search(len(c.log), func(i int) bool { return c.log[i].at.After(t) }); n > 0 {
		return c.log[n-1]
	}
	return committed{}
}

// state returns the keys and values at a revision.
func (c *simCluster) state(revision int64) map[string]string {
	state := map[string]string{}
	for _, e := range c.log {
		if e.key != "" && e.revision <= revision {
			state[e.key] = e.value
		}
	}
	return state
}

func (c *simCluster) Read(first, last uint64, _ []wire.TermRun, _ int64) (entries []*raftpb.Entry, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if first <= c.purged || first > uint64(len(c.log)) {
		return nil, errors.New("not in the log")
	}
	for _, e := range c.log[first-1 : min(last, first+2, uint64(len(c.log)))] {
		entries = append(entries, e.entry)
	}
	return entries, nil
}

func (c *simCluster) Close() {}

// simMember is the surroundings of one archive stage.
type simMember struct {
	cluster    *simCluster
	id         uint64
	dir        string
	recipients string
	keep       time.Duration // 0 is the world's, which is the longest
	etcd       bool          // it is never started, but its peers are connected to it
	learner    bool          // it does not campaign, so it keeps its leader while it is isolated

	clockError atomic.Int64
	isolated   atomic.Bool
	cannotDial atomic.Bool // consensus still works, over the connections that its peers dial
	recovers   atomic.Bool // cannotDial ends with the next refusal
	stopping   atomic.Bool // it refuses calls, but is still connected
	applied    atomic.Uint64
	board      atomic.Pointer[announce.Board] // nil while it is down

	stage  *Stage
	feed   *Feed
	cancel context.CancelFunc
	ended  chan struct{}
}

func (m *simMember) reachable() bool          { return m.board.Load() != nil && !m.isolated.Load() }
func (m *simMember) linked() bool             { return m.reachable() && !m.cannotDial.Load() }
func (m *simMember) status() announce.Archive { return *m.board.Load().Local().Archive }

func (m *simMember) catchUp() {
	if !m.reachable() {
		return
	}
	for _, e := range m.cluster.log[m.applied.Load():] {
		m.feed.Applied(e.entry, e.revision, true)
		m.applied.Add(1)
	}
}

func (m *simMember) start() {
	c, w := m.cluster, m.cluster.world
	options := Options{Location: store.Location{URL: m.dir}, Recipients: m.recipients, Keep: cmp.Or(m.keep, w.keep)}
	cfg, err := Configure(options)
	must(w.t, err)
	env := worker.Env{ID: m.id, Log: w.log.With(zap.String("member", m.dir[len(w.dir):])), Election: simulatedElection}
	env.RequestTimeout = time.Second
	board, ready := announce.New(env, announce.Config{Network: m, Applied: m.applied.Load}), make(chan struct{})
	m.feed, m.ended = NewFeed(), make(chan struct{})
	cfg.Store, cfg.ClusterID, cfg.SnapDir, cfg.Feed = w.link(m), 7, m.dir, m.feed
	cfg.Member, cfg.Database, cfg.Board, cfg.Applied, cfg.Ready = m, c.apply, board, m.applied.Load, ready
	cfg.NewReader = func() LogReader { return c }
	cfg.AwaitStored = func(context.Context, uint64) error { return nil }
	cfg.Members = func() (list []members.Member) {
		for _, peer := range c.members {
			list = append(list, members.Member{ID: peer.id, IsLearner: peer.learner})
		}
		return list
	}
	cfg.Connected = func(id uint64) bool { return m.linked() && (c.members[id-1].linked() || c.members[id-1].etcd) }
	cfg.CheckRoom, cfg.Metrics = func(int64) error { return nil }, NewMetrics(prometheus.NewRegistry())
	cfg.Wall = func(now time.Time) time.Time { return now.Add(time.Duration(m.clockError.Load())) }
	log := Log{Applied: m.applied.Load(), Revision: 1}
	for _, e := range c.log[:log.Applied] {
		log.Entries, log.Revision = append(log.Entries, e.entry), e.revision
	}
	m.stage = New(env, cfg, log)
	m.board.Store(board)
	ctx, cancel := context.WithCancel(w.t.Context())
	m.cancel = cancel
	go func() {
		defer close(m.ended)
		_ = m.stage.Run(ctx)
	}()
	m.catchUp()
	if c.leader.Load() == 0 {
		c.elect()
	} else {
		c.noop() // a member publishes its attributes
	}
	close(ready)
}

// stop ends the member in order.
func (m *simMember) stop() {
	m.stage.Close()
	<-m.ended
	m.kill()
}

// copyTo copies the member's directory as it is at one instant.
func (m *simMember) copyTo(dir string) {
	synctest.Wait() // the stage may be replacing a file
	must(m.cluster.world.t, os.CopyFS(dir, os.DirFS(m.dir)))
}

func (m *simMember) kill() {
	if m.board.Swap(nil) != nil {
		m.cancel()
		<-m.ended
	}
}

func (m *simMember) Term() uint64  { return m.cluster.term.Load() }
func (m *simMember) Fenced() error { return nil }

func (m *simMember) Leader() uint64 {
	if m.isolated.Load() && !m.learner {
		return 0
	}
	return m.cluster.leader.Load()
}

func (m *simMember) Barrier(context.Context, *tracing.Trip) error {
	if m.Leader() == 0 || m.isolated.Load() {
		return errors.New("no leader")
	}
	return nil
}

func (m *simMember) Members() *members.Table      { return nil }
func (m *simMember) ActiveSince(uint64) time.Time { return time.Time{} }

func (m *simMember) Call(_ context.Context, to uint64, _ string, request []byte) ([]byte, error) {
	other := m.cluster.members[to-1]
	if other.etcd {
		return nil, peer.ErrNotSluice
	}
	if m.cannotDial.Load() { // a proxy refuses the request
		if m.recovers.Load() {
			m.cannotDial.Store(false)
		}
		return nil, peer.ErrNoHandler
	}
	if other.stopping.Load() {
		return nil, peer.ErrCall
	}
	if board := other.board.Load(); board != nil && m.reachable() && !other.isolated.Load() {
		return board.Serve(request)
	}
	return nil, errors.New("unreachable")
}

// poll does what Board.Run does once per election timeout.
func (m *simMember) poll() {
	for _, peer := range m.cluster.members {
		if peer != m && m.reachable() {
			_, _ = m.board.Load().Fetch(m.cluster.world.t.Context(), peer.id) // a peer may be down
		}
	}
}
