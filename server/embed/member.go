package embed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/repair"
	"sluice/server/config"
	"sluice/server/daemon"
	"sluice/server/features"
)

var (
	// ErrClosed is returned by WaitReady for a member that was closed.
	ErrClosed = errors.New("member is closed")
	// ErrRemoved means that the member stopped because it was removed from its cluster.
	ErrRemoved = leadership.ErrRemoved
	// ErrRestart means that a member with --auto-repair stopped to repair its database. Start it again with
	// [Member.Config]; Start then returns once the repair is done or given up. With --initial-cluster-state=auto, it
	// also follows if the founding member loses its disk before it has passed on the first state.
	ErrRestart = repair.ErrRestart
	// ErrDataDirInUse means that another member has the data directory open.
	ErrDataDirInUse = errors.New("data directory is in use by another member")
)

// Member is a running member. Its methods are safe for concurrent use.
type Member struct {
	// Fixed once started.
	cfg           Config // with defaults and bound ports
	parsed        *config.Config
	daemon        *daemon.Daemon
	ephemeralPeer bool // a peer URL was configured with port 0

	closeOnce sync.Once
	closing   chan struct{}
	ready     chan struct{}
	done      chan struct{}
	err       error // written by run before it closes done
}

// Start binds the member's URLs, opens its data directory and starts it. It does not wait for a quorum; see
// [Member.WaitReady]. Unless cfg describes a cluster, a new member forms a cluster of one.
//
// With --initial-cluster-state=auto, Start waits until a member without data has founded or joined a cluster. Start the
// members of a new cluster concurrently, or use [StartCluster].
//
// ctx applies to startup only. The member runs until it is closed, fails or is removed from its cluster.
func Start(ctx context.Context, cfg Config) (*Member, error) {
	m, err := listen(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err := m.start(ctx); err != nil {
		return nil, err
	}
	return m, nil
}

// listen validates cfg and binds its URLs.
func listen(ctx context.Context, cfg Config) (*Member, error) {
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	parsed, err := cfg.parse()
	if err != nil {
		return nil, err
	}
	d, err := daemon.Listen(ctx, parsed, features.All(), cfg.Logger, func() uint64 { return 0 }) // it drops no line
	if err != nil {
		return nil, err
	}
	d.AwaitReaders, d.SpanExporter = true, cfg.SpanExporter
	clients, peers := d.BoundURLs()
	if cfg.File == "" {
		cfg.ClientURLs, cfg.PeerURLs = clients.Strings(), peers.Strings()
	}
	m := &Member{
		cfg: cfg, parsed: parsed, daemon: d,
		ephemeralPeer: slices.ContainsFunc(parsed.ListenPeerURLs, hasPortZero),
		closing:       make(chan struct{}), ready: make(chan struct{}), done: make(chan struct{}),
	}
	if err := applyBoundPorts(parsed, clients, peers); err != nil {
		d.Release()
		return nil, err
	}
	if cfg.initialCluster != "" && !hasInitialCluster(parsed) {
		parsed.InitialCluster = cfg.initialCluster
	}
	d.AcceptPeers()
	return m, nil
}

// start starts a bound member, or releases it and returns an error.
func (m *Member) start(ctx context.Context) error {
	if err := cmp.Or(context.Cause(ctx), checkUnlocked(m.parsed.DataDir)); err != nil {
		m.daemon.Release()
		return err
	}
	if err := m.daemon.Start(ctx); err != nil {
		return err
	}
	if err := m.checkPeerPort(); err != nil {
		return errors.Join(err, m.daemon.Stop(0))
	}
	go m.run(context.WithoutCancel(ctx))
	return nil
}

// checkUnlocked fails if the database is locked. Opening it would wait for the lock, and that cannot be canceled.
func checkUnlocked(dataDir string) error {
	db, err := os.Open(filepath.Join(dataDir, "member", "snap", "db"))
	if err != nil {
		return nil // a new directory, or a problem that opening the member reports
	}
	if errors.Is(syscall.Flock(int(db.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		err = fmt.Errorf("%s: %w", dataDir, ErrDataDirInUse)
	}
	return errors.Join(err, db.Close())
}

// checkPeerPort rejects a restart on peer port 0 if the member has peers: they only know its previous port.
func (m *Member) checkPeerPort() error {
	local := m.daemon.Member()
	members := local.Tables().Members.List()
	if !m.ephemeralPeer || !local.Existing() || len(members) < 2 || m.parsed.ForceNewCluster {
		return nil
	}
	for _, stored := range members {
		if stored.ID == local.MemberID() {
			return fmt.Errorf("cannot restart on peer port 0: the cluster expects this member at %v", stored.PeerURLs)
		}
	}
	return nil
}

// run serves clients once the member is ready, and stops the daemon at Close or the first failure.
func (m *Member) run(ctx context.Context) {
	defer close(m.done)
	ready, err := m.await(m.daemon.Member().Ready())
	if ready {
		m.daemon.Serve(ctx)
		close(m.ready)
		_, err = m.await(nil)
	}
	m.err = errors.Join(err, m.daemon.Stop(m.cfg.ShutdownGrace))
}

// await waits for event, which may be nil. It returns false if the member must stop first.
func (m *Member) await(event <-chan struct{}) (happened bool, listenerErr error) {
	select {
	case <-event:
		return true, nil
	case listenerErr = <-m.daemon.Failures():
	case <-m.daemon.Member().Done():
	case <-m.closing:
	}
	return false, listenerErr
}

// WaitReady waits until the member has joined a quorum and serves clients. For a stopped member it returns the failure
// or ErrClosed. If ctx ends first, the member keeps running.
func (m *Member) WaitReady(ctx context.Context) error {
	select {
	case <-m.ready:
	case <-m.done:
	case <-ctx.Done():
		return fmt.Errorf("wait for a quorum: %w", context.Cause(ctx))
	}
	select {
	case <-m.done:
		return cmp.Or(m.err, ErrClosed)
	default:
		return nil
	}
}

// ID returns the member ID used by the cluster API.
func (m *Member) ID() uint64 { return m.daemon.Member().MemberID() }

// ClientURLs returns the advertised client URLs, with port 0 replaced by the bound port.
func (m *Member) ClientURLs() []string { return m.parsed.AdvertiseClientURLs.Strings() }

// PeerURLs returns the advertised peer URLs, with port 0 replaced by the bound port.
func (m *Member) PeerURLs() []string { return m.parsed.AdvertisePeerURLs.Strings() }

// Config returns the configuration with defaults and bound ports filled in. After Close, pass it to Start to restart
// the member at the same addresses. With Config.File, the addresses are again the file's, so port 0 selects a new port.
func (m *Member) Config() Config { return m.cfg.clone() }

// Done is closed when the member has stopped and released its ports and data directory. Close then returns the cause.
func (m *Member) Done() <-chan struct{} { return m.done }

// Close drains clients, transfers leadership and stops the member. It waits for reads that are still scanning the
// database, even if their clients have left. It returns the member's failure, if any. Further calls return the same
// result.
func (m *Member) Close() error {
	m.closeOnce.Do(func() { close(m.closing) })
	<-m.done
	return m.err
}
