package rows

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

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
	Name    string
	daemon  *process.Daemon // that is called; of a cluster see aim
	dir     string
	group   Group
	program Program
	cluster *process.Cluster // all daemons, also of one alone
}

// Start runs a fresh member for the group below dir and fills it.
func Start(ctx context.Context, p Program, dir string, g Group) (*Member, error) {
	dir, err := os.MkdirTemp(dir, p.Name+"-")
	if err != nil {
		return nil, fmt.Errorf("make a data directory: %w", err)
	}
	m := &Member{Name: p.Name, dir: dir, group: g, program: p, cluster: &process.Cluster{}}
	if g.Members <= 1 {
		err = m.describeAlone(ctx)
	}
	if err == nil {
		err = m.begin(ctx)
	}
	if err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// describeAlone sets up the one daemon, which keeps its ports and certificates from one start to the next.
func (m *Member) describeAlone(ctx context.Context) (err error) {
	p, s, dir := m.program, m.group.Security, m.dir
	flags := p.Flags
	var config *tls.Config
	if s != Plain {
		var more []string
		if config, more, err = process.Certify(filepath.Join(dir, "certificates"), s == MutualTLS); err != nil {
			return err
		}
		flags = slices.Concat(flags, more)
	}
	c, err := launch.New(launch.Config{Program: p.Path, Count: 1, Flags: flags, Env: p.Env, Dir: dir})
	if err != nil {
		return err
	}
	m.cluster, m.daemon = c.Cluster, c.Members[0]
	m.daemon.TLS = config
	if s != Plain {
		m.daemon.Client = strings.Replace(m.daemon.Client, "http:", "https:", 1)
	}
	for _, f := range flags {
		if pages, ok := strings.CutPrefix(f, "--listen-client-http-urls="); ok {
			m.daemon.Pages = pages
		}
	}
	if m.group.Delay > 0 {
		return m.daemon.DelaySyncs(ctx, m.group.Delay)
	}
	return nil
}

func (m *Member) begin(ctx context.Context) error {
	if m.group.Members > 1 {
		return m.beginCluster(ctx)
	}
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
	if m.group.Fill == nil {
		return nil
	}
	if err := m.group.Fill(ctx, m); err != nil {
		return fmt.Errorf("fill %s: %w", m.Name, err)
	}
	return nil
}

// Reset starts the member anew, without data but what fill writes.
func (m *Member) Reset(ctx context.Context) error {
	m.cluster.Kill()
	for _, d := range m.cluster.Members {
		err := os.RemoveAll(d.Dir)
		if err != nil {
			return fmt.Errorf("reset %s: %w", m.Name, err)
		}
	}
	return m.begin(ctx)
}

// Close kills the member and removes its data.
func (m *Member) Close() {
	m.cluster.Kill()
	for _, d := range m.cluster.Members {
		d.RemoveSocket()
	}
	os.RemoveAll(m.dir)
}

// Gone says whether a process of the member has ended by itself, and what it wrote last.
func (m *Member) Gone() (gone bool, log string) {
	for _, d := range m.cluster.Members {
		if d.HasExited() {
			return true, d.Log()
		}
	}
	return false, ""
}

// Profile has the profiler watch all processes of the member until the returned function is called.
func (m *Member) Profile(ctx context.Context, p *process.Profiler) (end func() error) {
	return p.Begin(ctx, m.cluster.Members...)
}

// DatabaseBytes is the size of the member's database file.
func (m *Member) DatabaseBytes() int64 { return m.daemon.DatabaseBytes() }

// send works off a load on a lean connection of its own.
func (m *Member) send(ctx context.Context, l lean.Load) error {
	return lean.Run(ctx, launch.Address(m.daemon), m.daemon.TLS, l)
}

// lean opens n lean connections.
func (m *Member) lean(ctx context.Context, n int) ([]*lean.Conn, error) {
	var conns []*lean.Conn
	for range n {
		c, err := lean.Dial(ctx, launch.Address(m.daemon), m.daemon.TLS, nil)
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
