package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"sluice/runtime/workers/leadership"
	"sluice/server/embed"
	"sluice/server/machine"
	"sluice/tests/testkit/simtcp"
)

// Member is a machine with a data directory, on which one process runs at a time.
type Member struct {
	Name               string
	Addr               netip.Addr
	ClientURL, PeerURL string
	Dir                string
	Disk               *Disk

	cluster *Cluster
}

// ErrKilled is the outcome of a process that was killed or has lost its power.
var ErrKilled = errors.New("killed")

// Process is one run of the daemon.
type Process struct {
	member *Member
	net    *simtcp.Process
	files  *files
	clock  *clock
	stop   context.CancelFunc

	started, ready, done chan struct{}
	ended                bool  // the daemon has returned; written and read while the bubble is frozen, as is crashed
	crashed              Image // the data directory at the moment of a kill
	killed               atomic.Bool
	err                  error // written before done is closed
}

// Start runs the daemon, and returns at once. The member's name, directory, URLs and certificates need no flags.
func (m *Member) Start(flags ...string) *Process {
	c := m.cluster
	ctx, stop := context.WithCancel(context.Background())
	p := &Process{
		member: m, net: c.Net.Start(m.Addr), files: newFiles(m.Disk), clock: newClock(), stop: stop,
		started: make(chan struct{}), ready: make(chan struct{}), done: make(chan struct{}),
	}
	ctx = machine.NewContext(ctx, machine.Machine{
		Network: network{p.net, m.Addr}, Clock: p.clock.now, CPU: idleCPU, Disk: p.files, SegmentBytes: c.SegmentBytes,
	})
	alive := zap.LevelEnablerFunc(func(l zapcore.Level) bool { return !p.killed.Load() && c.Logger.Core().Enabled(l) })
	cfg := embed.Config{
		Name: m.Name, DataDir: m.Dir, ClientURLs: []string{m.ClientURL}, PeerURLs: []string{m.PeerURL},
		Flags:  slices.Concat([]string{"--admin-socket=" + m.Dir + ".sock"}, c.tlsFlags, flags),
		Logger: c.Logger.Named(m.Name).WithOptions(zap.IncreaseLevel(alive)), SpanExporter: c.SpanExporter,
	}
	go func() { p.finish(p.run(ctx, cfg)) }()
	return p
}

func (p *Process) run(ctx context.Context, cfg embed.Config) error {
	daemon, err := embed.Start(ctx, cfg)
	if err != nil {
		return err
	}
	close(p.started)
	if daemon.WaitReady(ctx) == nil {
		close(p.ready)
	}
	select {
	case <-daemon.Done():
	case <-ctx.Done():
	}
	return daemon.Close()
}

// finish undoes whatever the daemon has written since it was killed.
func (p *Process) finish(err error) {
	p.member.cluster.frozen(func() {
		p.ended, p.err = true, err
		if p.killed.Load() {
			p.err = ErrKilled
			p.crashed.putBack(p.member.Dir)
			return
		}
		if GaveUpOnDisk(err) { // its goroutines still hold the locks of the old files
			p.member.Restore(readImage(p.member.Dir, ""))
		}
		p.net.Kill()
		p.files.detach()
		p.clock.detach()
	})
	close(p.done)
}

// GaveUpOnDisk reports whether a process has exited without waiting for a stalled stage.
func GaveUpOnDisk(err error) bool {
	return err != nil && strings.Contains(err.Error(), "shutdown timed out")
}

// Started is closed once the member has opened its directory, and talks to its peers.
func (p *Process) Started() <-chan struct{} { return p.started }

// Ready is closed once the member has joined a quorum and serves clients.
func (p *Process) Ready() <-chan struct{} { return p.ready }

// AtSync returns a channel that is closed when the process begins its nth sync from now.
func (p *Process) AtSync(n int) <-chan struct{} { return p.files.atSync(n) }

// Wait returns why the process has ended, once it has. The member can then start again.
func (p *Process) Wait() error {
	<-p.done
	return p.err
}

// Stop ends the process as SIGTERM does, and waits for it.
func (p *Process) Stop() error {
	select {
	case <-p.ready:
		p.stop()
	default:
		p.Kill() // the daemon handles signals only once it is ready
	}
	return p.Wait()
}

// Kill ends the process as SIGKILL does, and waits for it.
func (p *Process) Kill() { p.crash(func() {}, p.net.Kill) }

// LosePower ends the process and silences its host. Any sector that the WAL has not synced may be lost.
func (p *Process) LosePower(rng *rand.Rand) { p.crash(func() { p.files.tear(rng) }, p.net.LosePower) }

// crash cuts the daemon off from its machine. Goroutines cannot be killed, so it then has to stop by itself.
func (p *Process) crash(damage, disconnect func()) {
	p.member.cluster.frozen(func() {
		if p.ended || p.killed.Swap(true) {
			return
		}
		damage()
		p.crashed = readImage(p.member.Dir, p.member.Dir+".links")
		disconnect()
		p.files.detach()
		p.clock.detach()
		p.stop()
	})
	<-p.done
}

// Pause stops the process until resume is called, much as SIGSTOP does. Its sockets, its WAL and the stages that
// Stall knows stand still. Its other goroutines go on until they need one of those.
func (p *Process) Pause() (resume func()) {
	resumes := []func(){p.net.Pause(), p.member.Disk.Stall()}
	for _, stage := range Stages() {
		resumes = append(resumes, p.Stall(stage))
	}
	return func() {
		for _, resume := range resumes {
			resume()
		}
	}
}

// Stall holds up one of Stages until resume is called, as a page fault would.
func (p *Process) Stall(stage string) (resume func()) { return p.clock.stall(stage) }

// network adds the admin socket to a simulated host. Nothing connects to it, but it needs a file.
type network struct {
	*simtcp.Process
	host netip.Addr
}

func (n network) Listen(ctx context.Context, options *net.ListenConfig, kind, address string) (net.Listener, error) {
	if kind != "unix" {
		return n.Process.Listen(ctx, options, kind, address)
	}
	l, err := n.Process.Listen(ctx, options, "tcp", netip.AddrPortFrom(n.host, 1).String())
	if err != nil {
		return nil, err
	}
	return adminListener{l, address}, os.WriteFile(address, nil, 0o600)
}

type adminListener struct {
	net.Listener
	path string
}

func (l adminListener) Addr() net.Addr { return &net.UnixAddr{Net: "unix", Name: l.path} }

func (l adminListener) Close() error {
	_ = os.Remove(l.path) // the listener may be closed twice
	return l.Listener.Close()
}

// idleCPU is the reading of a machine with one core, whose work takes no virtual time.
func idleCPU() leadership.Usage {
	return leadership.Usage{Cores: 1, Idle: time.Duration(time.Now().UnixNano())}
}
