package trial

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"sluice/bench/process"
)

// member is a daemon with its supervisor and its client.
type member struct {
	*process.Daemon
	id           uint64
	learner      bool
	client       *clientv3.Client
	memoryBytes  int64 // 0 means no limit
	setSyncDelay func(time.Duration)
	watcher      watcher // unused on a learner

	term    atomic.Uint64 // highest seen
	fenced  atomic.Bool   // at any time
	removed atomic.Bool
	exits   atomic.Int64

	mu        sync.Mutex // guards the process and the fields below
	held      bool       // down on purpose
	exitedAt  time.Time  // zero until the supervisor has seen the exit
	syncDelay time.Duration
}

// restartPause is how long the supervisor leaves a member down that has exited.
const restartPause = time.Second

// connect returns a stock client that reconnects promptly, so that the client's backoff does not extend an outage.
func (t *trial) connect(url string, options ...grpc.DialOption) (*clientv3.Client, error) {
	return t.connectAll([]string{url}, options...)
}

func reconnectPromptly() grpc.DialOption {
	prompt := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, MaxDelay: 500 * time.Millisecond}
	return grpc.WithConnectParams(grpc.ConnectParams{Backoff: prompt, MinConnectTimeout: time.Minute})
}

func (t *trial) connectAll(urls []string, options ...grpc.DialOption) (*clientv3.Client, error) {
	options = append(options, grpc.WithPerRPCCredentials(&t.token))
	client, err := clientv3.New(clientv3.Config{
		Endpoints: urls, Logger: zap.NewNop(), DialOptions: append(options, reconnectPromptly()), MaxUnaryRetries: 10,
	})
	if err == nil {
		t.cleanups = append(t.cleanups, func() error {
			_ = client.Close() // reports the cancellation that it causes
			return nil
		})
	}
	return client, err
}

// supervise restarts the member after an exit, and kills it above its memory limit, as a container runtime does.
func (m *member) supervise() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.held:
	case m.running():
		if m.memoryBytes > 0 && anonymousBytes(m.PID()) > m.memoryBytes {
			m.note("killed for exceeding the memory limit")
			m.Kill()
		}
	case m.exitedAt.IsZero():
		m.note("exited: " + m.State().String())
		m.exitedAt = time.Now()
		m.exits.Add(1)
	case time.Since(m.exitedAt) >= restartPause:
		return m.spawn()
	}
	return nil
}

// anonymousBytes returns the resident memory of a process that the kernel cannot reclaim, or 0 if it is unknown.
func anonymousBytes(pid int) int64 {
	memory, _ := process.ReadMemory(pid)
	return memory.Anonymous
}

// note adds a line to the member's log.
func (m *member) note(text string) {
	_, _ = fmt.Fprintf(m.Output, "outage: %s %s\n", time.Now().UTC().Format(stampLayout), text)
}

func (m *member) running() bool {
	select {
	case <-m.Exited():
		return false
	default:
		return true
	}
}

// spawn starts the process. The caller holds mu.
func (m *member) spawn() error {
	m.exitedAt = time.Time{}
	return m.Spawn()
}

// delaySyncs adds to the delay of the member's syncs, so that two faults can each take back their own part.
func (m *member) delaySyncs(by time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.syncDelay += by
	m.setSyncDelay(m.syncDelay)
}

func (m *member) signal(sig os.Signal) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.Signal(sig); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// hold kills the member and keeps it down until release.
func (m *member) hold() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = true
	m.Kill()
}

// release starts a member that is held, unless it was removed.
func (m *member) release() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.held || m.removed.Load() {
		return nil
	}
	m.held = false
	return m.spawn()
}

// poll records the member's term and whether it is fenced.
func (m *member) poll(ctx context.Context) (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	status, err := pb.NewMaintenanceClient(m.client.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return nil, err
	}
	m.term.Store(max(m.term.Load(), status.RaftTerm))
	m.noticeFence(strings.Join(status.Errors, "\n"))
	return (*clientv3.StatusResponse)(status), nil
}

func (m *member) noticeFence(errorText string) {
	if strings.Contains(errorText, "member is fenced") {
		m.fenced.Store(true)
	}
}
