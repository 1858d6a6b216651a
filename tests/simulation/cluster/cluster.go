// Package cluster runs the daemon, the gRPC proxy and their clients on simulated machines, in virtual time.
//
// Members start through server/embed with ordinary flags. Each gets a server/machine.Machine: a host of
// tests/testkit/simtcp, a clock that can hold a stage up, and a WAL disk with latency that can lose unsynced writes.
// The data directories are real, so they should be on a file system in memory; see TempDir.
package cluster

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"

	"sluice/tests/testkit/simtcp"
	"sluice/tracing"
)

// Config describes the machines of a cluster.
type Config struct {
	Dir          string        // holds the data directories
	Delay        time.Duration // from one host to another
	PeerDelay    time.Duration // in addition, from one member to another
	Sync         time.Duration // of a WAL
	SegmentBytes int64         // of a WAL
	TLS          bool          // for peers and clients
	Logger       *zap.Logger   // nil discards the logs
	SpanExporter sdktrace.SpanExporter
}

// Cluster is a set of machines and the network between them. It is safe for concurrent use.
type Cluster struct {
	Config
	Net *simtcp.Network

	scheme   string
	tlsFlags []string
	tls      *tls.Config   // of clients; nil without TLS
	freezing chan struct{} // a lock, because only one goroutine may call synctest.Wait

	mu             sync.Mutex // guards the rest
	members, hosts int
}

// TempDir is t.TempDir, but in memory if the system has room there: a real sync takes no virtual time, but much
// real time.
func TempDir(t testing.TB) string {
	const parent, freeBytesMin = "/dev/shm", 2 << 30
	var volume syscall.Statfs_t
	if syscall.Statfs(parent, &volume) != nil || int64(volume.Bavail)*int64(volume.Bsize) < freeBytesMin {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(parent, "sluice-simulation-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// New returns a cluster without members. It must be called in a bubble, whose clock it first advances to the start of
// the process, so that monotonic times are positive and agree with the dates of files.
func New(cfg Config) (*Cluster, error) {
	time.Sleep(time.Second - time.Duration(tracing.Clock()))
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	c := &Cluster{Config: cfg, Net: simtcp.New(cfg.Delay), scheme: "http", freezing: make(chan struct{}, 1)}
	if cfg.TLS {
		return c, c.useTLS()
	}
	return c, nil
}

// membersMax is how many members a cluster can ever have. No address is used twice.
const membersMax = 100

func memberAddr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }

// NewMember returns a machine for a member, with an empty disk.
func (c *Cluster) NewMember() *Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members++
	if c.members > membersMax {
		panic("cluster: too many members")
	}
	name, addr := fmt.Sprint("m", c.members), memberAddr(c.members)
	for other := 1; other < c.members; other++ {
		c.Net.Impair(addr, memberAddr(other), simtcp.Fault{Delay: c.PeerDelay})
		c.Net.Impair(memberAddr(other), addr, simtcp.Fault{Delay: c.PeerDelay})
	}
	return &Member{
		Name: name, Addr: addr, Dir: filepath.Join(c.Dir, name), Disk: newDisk(c.Sync), cluster: c,
		ClientURL: c.url(addr, 2379), PeerURL: c.url(addr, 2380),
	}
}

func (c *Cluster) url(host netip.Addr, port uint16) string {
	return c.scheme + "://" + netip.AddrPortFrom(host, port).String()
}

// InitialCluster returns the flag that lists these members.
func InitialCluster(members ...*Member) string {
	var pairs []string
	for _, m := range members {
		pairs = append(pairs, m.Name+"="+m.PeerURL)
	}
	return "--initial-cluster=" + strings.Join(pairs, ",")
}

// frozen calls f while every other goroutine of the bubble is blocked, so that no file changes.
func (c *Cluster) frozen(f func()) {
	c.freezing <- struct{}{}
	defer func() { <-c.freezing }()
	synctest.Wait()
	f()
}

// must panics if the machine that runs the simulation has failed.
func must(err error) {
	if err != nil {
		panic(fmt.Errorf("cluster: %w", err))
	}
}
