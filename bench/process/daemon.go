package process

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/internal/ports"
)

// Daemon is one running member, of either kind.
type Daemon struct {
	Program string
	Name    string // m1 when empty
	Dir     string // data directory
	Client  string // client URL
	Peer    string // peer URL
	// Advertised is the peer URL that others are told, Peer when empty: a Proxy may stand in front.
	Advertised string
	// Others are the other members of the initial cluster, as name=url. Joining says that they run already.
	Others  []string
	Joining bool
	// Founding are flags that stand in place of the initial cluster, such as those of a discovery service.
	Founding []string
	Extra    []string // further flags
	Env      []string // further environment
	// TLS is how clients connect if Client is an https URL, which the caller sets together with the flags.
	TLS *tls.Config
	// Under is a command that the daemon is run under, in the same process: it ends with an exec of what
	// follows it. Empty is none; see DelaySyncs.
	Under []string
	// Pages is the URL of /health and /metrics if flags have moved them away from Client.
	Pages string
	// Output is where the daemon writes what it says, nil for its Log.
	Output *os.File

	cmd    *exec.Cmd
	log    *logBuffer
	args   []string // of a subcommand; they replace the member's flags
	exited chan struct{}
	state  error // of Wait; read after exited

	holdSync func(file string) // see HoldSyncs
	remote   *remote           // see Remote
}

// ErrNotReady is returned by Start when the daemon ended or did not answer in time.
var ErrNotReady = errors.New("daemon is not ready")

// New describes a member on free loopback ports with its data below dir.
func New(program, dir string, extra ...string) (*Daemon, error) {
	client, err := ports.Free()
	if err != nil {
		return nil, err
	}
	peer, err := ports.Free()
	if err != nil {
		return nil, err
	}
	return &Daemon{
		Program: program, Dir: filepath.Join(dir, "data"), Extra: extra,
		Client: "http://" + client, Peer: "http://" + peer,
	}, nil
}

// Start runs the daemon and returns when /health says true, or ErrNotReady with the end of its log.
func (d *Daemon) Start(ctx context.Context) error {
	if err := d.Spawn(); err != nil {
		return err
	}
	return d.awaitReady(ctx)
}

// Spawn runs the daemon and returns at once.
func (d *Daemon) Spawn() error {
	words := slices.Concat(d.Under, []string{d.Program}, d.flags(), d.Extra)
	d.cmd = exec.Command(words[0], words[1:]...)
	d.cmd.Env = append(os.Environ(), d.Env...)
	d.cmd.SysProcAttr = mortal()
	d.log = &logBuffer{}
	d.cmd.Stderr, d.cmd.Stdout = d.log, d.log
	if d.Output != nil {
		d.cmd.Stderr, d.cmd.Stdout = d.Output, d.Output
	}
	d.exited = make(chan struct{})
	started := make(chan error, 1)
	go func() {
		// The kernel takes the end of the thread that has started a process for the death of its parent.
		runtime.LockOSThread()
		var err error
		if d.holdSync != nil {
			err = interceptSyncs(d.holdSync, d.exited) // the thread stays locked, so its filter ends with it
		} else {
			defer runtime.UnlockOSThread()
		}
		if err == nil {
			err = d.cmd.Start()
		}
		started <- err
		if err == nil {
			d.state = d.cmd.Wait()
		}
		close(d.exited)
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("start %s: %w", d.Program, err)
	}
	return nil
}

func (d *Daemon) flags() []string {
	if d.args != nil {
		return d.args
	}
	name, advertised := cmp.Or(d.Name, "m1"), cmp.Or(d.Advertised, d.Peer)
	cluster := append([]string{name + "=" + advertised}, d.Others...)
	flags := []string{
		"--name=" + name, "--data-dir=" + d.Dir,
		"--listen-client-urls=" + d.Client, "--advertise-client-urls=" + d.Client,
		"--listen-peer-urls=" + d.Peer, "--initial-advertise-peer-urls=" + advertised,
	}
	if d.Founding != nil {
		return append(flags, d.Founding...)
	}
	flags = append(flags, "--initial-cluster="+strings.Join(cluster, ","))
	if d.Joining {
		flags = append(flags, "--initial-cluster-state=existing")
	}
	return flags
}

func (d *Daemon) awaitReady(ctx context.Context) error {
	client := d.HTTP()
	defer client.CloseIdleConnections()
	return d.await(ctx, d.Program, time.Minute, 10*time.Millisecond, func(ctx context.Context) bool {
		return answersOK(ctx, client, d.PagesURL()+"/health?exclude=NOSPACE&exclude=CORRUPT", time.Second)
	})
}

// await calls ready at intervals until it reports true. If the process exits or the limit passes first, it returns
// ErrNotReady with the given name and the end of the log.
func (d *Daemon) await(
	ctx context.Context, name string, limit, interval time.Duration, ready func(context.Context) bool,
) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for !ready(ctx) {
		select {
		case <-d.exited:
			return fmt.Errorf("%w: %s ended: %v\n%s", ErrNotReady, name, d.state, d.Log())
		case <-ctx.Done():
			return fmt.Errorf("%w: %s: %w\n%s", ErrNotReady, name, ctx.Err(), d.Log())
		case <-tick.C:
		}
	}
	return nil
}

// PagesURL is where the daemon's pages are.
func (d *Daemon) PagesURL() string { return cmp.Or(d.Pages, d.Client) }

// Database returns the path of the member's database file.
func (d *Daemon) Database() string { return filepath.Join(d.Dir, "member", "snap", "db") }

// DatabaseBytes returns the size of that file, or 0 if there is none.
func (d *Daemon) DatabaseBytes() int64 {
	info, err := os.Stat(d.Database())
	if err != nil {
		return 0
	}
	return info.Size()
}

// HTTP returns a client for the daemon's pages, with connections of its own.
func (d *Daemon) HTTP() *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: d.TLS}}
}

func answersOK(ctx context.Context, client *http.Client, url string, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	resp, err := client.Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// Kill ends the daemon at once, as kill -9 does, and waits for its end.
func (d *Daemon) Kill() {
	if d.cmd == nil || d.cmd.Process == nil {
		return
	}
	_ = d.cmd.Process.Kill()
	<-d.exited
}

// Stop ends the daemon by SIGTERM and waits for its end, at most 30 s; then it is killed and an error returned.
func (d *Daemon) Stop() error {
	if err := d.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("signal %s: %w", d.Program, err)
	}
	select {
	case <-d.exited:
		return nil
	case <-time.After(30 * time.Second):
		d.Kill()
		return fmt.Errorf("%s did not stop in 30 s\n%s", d.Program, d.Log())
	}
}

// Exited is closed once the process has ended.
func (d *Daemon) Exited() <-chan struct{} { return d.exited }

// HasExited reports whether the process has ended.
func (d *Daemon) HasExited() bool {
	select {
	case <-d.exited:
		return true
	default:
		return false
	}
}

// State is how the process ended; valid after Exited.
func (d *Daemon) State() *os.ProcessState { return d.cmd.ProcessState }

// PID returns the process id.
func (d *Daemon) PID() int { return d.cmd.Process.Pid }

// Signal sends sig to the process. If that has ended, the error tells how, with the end of its log.
func (d *Daemon) Signal(sig os.Signal) error {
	err := d.cmd.Process.Signal(sig)
	if errors.Is(err, os.ErrProcessDone) {
		<-d.exited
		return fmt.Errorf("signal %s: %w: %v\n%s", d.Name, err, d.cmd.ProcessState, d.Log())
	}
	return err
}

// Log returns the last lines that the daemon wrote.
func (d *Daemon) Log() string { return d.log.tail() }

// Connect returns a stock client of the daemon.
func (d *Daemon) Connect() (*clientv3.Client, error) {
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{d.Client}, DialTimeout: 5 * time.Second, Logger: zap.NewNop(), TLS: d.TLS,
		MaxCallRecvMsgSize: 1 << 30, MaxCallSendMsgSize: 16 << 20,
	})
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", d.Client, err)
	}
	return c, nil
}

// logBuffer keeps the end of what a daemon wrote.
type logBuffer struct {
	mu  sync.Mutex // guards buf: written by the process's copier, read by tests
	buf []byte
}

const logBytesMax = 1 << 20

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf = append(l.buf, p...)
	if len(l.buf) > logBytesMax {
		l.buf = append(l.buf[:0], l.buf[len(l.buf)-logBytesMax/2:]...)
	}
	return len(p), nil
}

func (l *logBuffer) tail() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(bytes.TrimSpace(l.buf))
}
