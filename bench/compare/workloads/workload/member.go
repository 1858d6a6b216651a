package workload

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sluice/bench/launch"
	"sluice/bench/load/lean"
	"sluice/bench/process"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Security is how clients reach a member.
type Security int

// Plain text; TLS 1.3 with a server certificate; and with client certificates too.
const (
	Plain Security = iota
	TLS
	MutualTLS
)

func (s Security) String() string { return [...]string{"plain", "TLS", "mTLS"}[s] }

// Program is a daemon to be measured.
type Program struct {
	Name  string // in tables
	Path  string
	Flags []string
	Env   []string
}

// Member is a running daemon of one kind, alone in its cluster, or a cluster of such daemons.
type Member struct {
	Name   string
	daemon *process.Daemon // that is called; of a cluster see aim
	dir    string
	fill   func(ctx context.Context, m *Member) error

	cluster *process.Cluster // nil for one alone
	program Program          // of a cluster's members
	size    int              // of the cluster at its beginning
	secure  bool             // a cluster has mutual TLS on both ports
	rtt     time.Duration    // between a cluster's members
}

// Start runs a fresh member for the group below dir and fills it.
func Start(ctx context.Context, p Program, dir string, g Group) (*Member, error) {
	s := g.Security
	dir, err := os.MkdirTemp(dir, p.Name+"-")
	if err != nil {
		return nil, fmt.Errorf("make a data directory: %w", err)
	}
	m := &Member{Name: p.Name, dir: dir, fill: g.Fill}
	if g.Members > 1 {
		m.program, m.size, m.secure, m.rtt = p, g.Members, s != Plain, g.RTT
		if err := m.beginCluster(ctx); err != nil {
			m.Close()
			return nil, err
		}
		return m, nil
	}
	flags := p.Flags
	var config *tls.Config
	if s != Plain {
		var more []string
		if config, more, err = process.Certify(filepath.Join(dir, "certificates"), s == MutualTLS); err != nil {
			return nil, err
		}
		flags = append(append([]string{}, flags...), more...)
	}
	c, err := launch.New(launch.Config{Program: p.Path, Count: 1, Flags: flags, Env: p.Env, Dir: dir})
	if err != nil {
		return nil, err
	}
	m.daemon = c.Members[0]
	m.daemon.TLS = config
	if s != Plain {
		m.daemon.Client = strings.Replace(m.daemon.Client, "http:", "https:", 1)
	}
	for _, f := range flags {
		if pages, ok := strings.CutPrefix(f, "--listen-client-http-urls="); ok {
			m.daemon.Pages = pages
		}
	}
	if g.Delay > 0 {
		if err := m.daemon.DelaySyncs(ctx, g.Delay); err != nil {
			return nil, err
		}
	}
	if err := m.begin(ctx); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

func (m *Member) begin(ctx context.Context) error {
	if err := m.daemon.Start(ctx); err != nil {
		return err
	}
	if err := m.daemon.HurryTracer(); err != nil {
		return err
	}
	return m.filled(ctx)
}

// filled writes the group's data.
func (m *Member) filled(ctx context.Context) error {
	if m.fill == nil {
		return nil
	}
	if err := m.fill(ctx, m); err != nil {
		return fmt.Errorf("fill %s: %w", m.Name, err)
	}
	return nil
}

// Reset starts the member anew, without data but what fill writes.
func (m *Member) Reset(ctx context.Context) error {
	if m.size > 1 {
		return m.resetCluster(ctx)
	}
	m.daemon.Kill()
	if err := os.RemoveAll(m.daemon.Dir); err != nil {
		return fmt.Errorf("reset %s: %w", m.Name, err)
	}
	return m.begin(ctx)
}

// Close kills the member and removes its data.
func (m *Member) Close() {
	for _, d := range m.daemons() {
		d.Kill()
		d.RemoveSocket()
	}
	if m.cluster != nil {
		m.cluster.Kill() // closes the links
	}
	os.RemoveAll(m.dir)
}

// daemons are all processes of the member.
func (m *Member) daemons() []*process.Daemon {
	if m.cluster != nil {
		return m.cluster.Members
	}
	if m.daemon == nil {
		return nil
	}
	return []*process.Daemon{m.daemon}
}

// Gone says whether a process of the member has ended by itself, and what it wrote last.
func (m *Member) Gone() (gone bool, log string) {
	for _, d := range m.daemons() {
		select {
		case <-d.Exited():
			return true, d.Log()
		default:
		}
	}
	return false, ""
}

// Profile has the profiler watch all processes of the member until the returned function is called.
func (m *Member) Profile(ctx context.Context, p *process.Profiler) (end func() error) {
	return p.Begin(ctx, m.daemons()...)
}

// DatabaseBytes is the size of the member's database file.
func (m *Member) DatabaseBytes() int64 {
	info, err := os.Stat(filepath.Join(m.daemon.Dir, "member", "snap", "db"))
	if err != nil {
		return 0
	}
	return info.Size()
}

func (m *Member) address() (string, error) {
	u, err := url.Parse(m.daemon.Client)
	if err != nil {
		return "", fmt.Errorf("address of %s: %w", m.Name, err)
	}
	return u.Host, nil
}

// lean opens n lean connections.
func (m *Member) lean(ctx context.Context, n int, h lean.Handler) ([]*lean.Conn, error) {
	address, err := m.address()
	if err != nil {
		return nil, err
	}
	var conns []*lean.Conn
	for range n {
		c, err := lean.Dial(ctx, address, m.daemon.TLS, h)
		if err != nil {
			closeAll(conns)
			return nil, err
		}
		conns = append(conns, c)
	}
	return conns, nil
}

// stock opens n connections of the stock client.
func (m *Member) stock(n int) ([]*clientv3.Client, error) {
	return m.stockOf([]*process.Daemon{m.daemon}, n)
}

// stockOf opens n connections of the stock client, to the daemons in turn.
func (m *Member) stockOf(daemons []*process.Daemon, n int) ([]*clientv3.Client, error) {
	var clients []*clientv3.Client
	for i := range n {
		c, err := daemons[i%len(daemons)].Connect()
		if err != nil {
			closeAll(clients)
			return nil, err
		}
		clients = append(clients, c)
	}
	return clients, nil
}

func closeAll[C interface{ Close() error }](all []C) {
	for _, c := range all {
		_ = c.Close() // nothing is left to be said over it
	}
}
