//go:build integration || long

package scenarios

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"google.golang.org/grpc"

	"sluice/tests/simulation/cluster"
	"sluice/tests/testkit"
	"sluice/tests/testkit/simtcp"
	"sluice/tests/testkit/wait"
)

// plan describes the cluster of a test.
type plan struct {
	members      int
	flags        []string
	delay        time.Duration // from one member to another
	sync         time.Duration // of a WAL
	segmentBytes int64         // of a WAL
	exporter     sdktrace.SpanExporter
}

// quietPlan has three members that are close together, with instant disks.
func quietPlan(flags ...string) plan {
	return plan{members: 3, flags: flags, delay: 350 * time.Microsecond, segmentBytes: 16 << 20}
}

// member is a machine and its process.
type member struct {
	*cluster.Member
	flags   []string                        // of its next start
	process atomic.Pointer[cluster.Process] // nil while it is down
}

// scene is a running cluster. Its clients reach the members without delay, so both measure the same time for a call.
type scene struct {
	t       *testing.T
	net     *simtcp.Network
	host    *cluster.Host
	members []*member
	cuts    []func() // the ends of the partitions
}

// startScene returns when all members are ready. It must be called in a bubble, at whose end they stop.
func startScene(t *testing.T, p plan) *scene {
	cfg := cluster.Config{Dir: cluster.TempDir(t), Sync: p.sync, SegmentBytes: p.segmentBytes, SpanExporter: p.exporter}
	if testing.Verbose() {
		cfg.Logger = zaptest.NewLogger(t)
	}
	c, err := cluster.New(cfg)
	testkit.Check(t, err)
	s := &scene{t: t, net: c.Net, host: c.NewHost()}
	var machines []*cluster.Member
	for range p.members {
		machines = append(machines, c.NewMember())
	}
	for _, m := range machines {
		flags := append([]string{cluster.InitialCluster(machines...), "--memory-limit=-1"}, p.flags...)
		s.members = append(s.members, &member{Member: m, flags: flags})
	}
	s.addDelay(p.delay)
	t.Cleanup(s.close)
	s.up()
	return s
}

func (s *scene) close() {
	s.host.HTTP.CloseIdleConnections()
	s.heal()
	for _, m := range s.members {
		s.stop(m)
	}
}

// start does not wait until m is ready.
func (m *member) start() { m.process.Store(m.Start(m.flags...)) }

func (m *member) running() bool { return m.process.Load() != nil }

func (m *member) kill() { m.process.Swap(nil).Kill() }

func (s *scene) stop(m *member) {
	if !m.running() {
		return
	}
	if err := m.process.Swap(nil).Stop(); err != nil {
		s.t.Errorf("stop %s: %v", m.Name, err)
	}
}

// up starts the members that are down, and waits until all are ready.
func (s *scene) up() {
	for _, m := range s.members {
		if !m.running() {
			m.start()
		}
	}
	for _, m := range s.members {
		select {
		case <-m.process.Load().Ready():
		case <-time.After(2 * time.Minute):
			s.t.Fatalf("%s is not ready after 2 minutes", m.Name)
		}
	}
}

// addDelay lengthens every link between two members.
func (s *scene) addDelay(delay time.Duration) {
	for _, from := range s.members {
		for _, to := range s.members {
			s.net.Impair(from.Addr, to.Addr, simtcp.Fault{Delay: delay})
		}
	}
}

// isolate cuts m off from the other members, but not from the clients, until heal.
func (s *scene) isolate(m *member) {
	cut := simtcp.Fault{Cut: true}
	for _, other := range s.members {
		if other != m {
			s.cuts = append(s.cuts, s.net.Impair(m.Addr, other.Addr, cut), s.net.Impair(other.Addr, m.Addr, cut))
		}
	}
}

func (s *scene) heal() {
	for _, end := range s.cuts {
		end()
	}
	s.cuts = nil
}

// connect returns a connection to one member. Unlike etcd's client, it never repeats a call.
func (s *scene) connect(m *member) *grpc.ClientConn {
	conn := s.host.GRPC(m.ClientURL)
	s.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// client returns etcd's client of one member.
func (s *scene) client(m *member) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{m.ClientURL}, Logger: zap.NewNop(), DialOptions: s.host.DialOptions(),
	})
	testkit.Check(s.t, err)
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

// samples are a member's metrics, by name and labels.
type samples map[string]float64

// count adds up the series of a counter. With a label, it takes only those that have this value.
func (s samples) count(name, label string) (sum int) {
	for series, value := range s {
		family, labels, _ := strings.Cut(series, "{")
		if family == name && (label == "" || strings.Contains(labels, `="`+label+`"`)) {
			sum += int(value)
		}
	}
	return sum
}

func (s *scene) scrape(m *member) (samples, error) {
	page, err := s.host.Get(context.Background(), m.ClientURL+"/metrics", "")
	if err != nil {
		return nil, err
	}
	found := samples{}
	for line := range strings.Lines(string(page)) {
		if at := strings.LastIndexByte(line, ' '); at > 0 && line[0] != '#' {
			if found[line[:at]], err = strconv.ParseFloat(strings.TrimSpace(line[at:]), 64); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

func (s *scene) metrics(m *member) samples {
	found, err := s.scrape(m)
	testkit.Check(s.t, err)
	return found
}

// leader returns a member that believes that it leads, or else the first. Any goroutine may call it. It reads /metrics,
// because a call of Status would be traced.
func (s *scene) leader() *member {
	for _, m := range s.members {
		if found, _ := s.scrape(m); found["etcd_server_is_leader"] == 1 { // a member that is down does not lead
			return m
		}
	}
	return s.members[0]
}

// follower returns a running member that does not lead.
func (s *scene) follower() *member {
	leader := s.leader()
	return s.members[slices.IndexFunc(s.members, func(m *member) bool { return m != leader && m.running() })]
}

// leaderFirst returns all members, beginning with the leader.
func (s *scene) leaderFirst() []*member {
	members := slices.Clone(s.members)
	i := slices.Index(members, s.leader())
	members[0], members[i] = members[i], members[0]
	return members
}

func (s *scene) status(m *member) *pb.StatusResponse {
	status, err := pb.NewMaintenanceClient(s.connect(m)).Status(wait.Context(s.t), &pb.StatusRequest{})
	testkit.Check(s.t, err)
	return status
}

// moveLeader makes a follower the leader.
func (s *scene) moveLeader() {
	request := &pb.MoveLeaderRequest{TargetID: s.status(s.follower()).Header.MemberId}
	_, err := pb.NewMaintenanceClient(s.connect(s.leader())).MoveLeader(wait.Context(s.t), request)
	testkit.Check(s.t, err)
}

// checkHashes waits until all members have applied the same revision, and compares their hashes.
func (s *scene) checkHashes() {
	var revision int64
	var want uint32
	for i, m := range s.members {
		ctx, conn := wait.Context(s.t), s.connect(m)
		read, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k")})
		testkit.Check(s.t, err)
		if i == 0 {
			revision = read.Header.Revision
		}
		got, err := pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
		testkit.Check(s.t, err)
		if i == 0 {
			want = got.Hash
		}
		if got.Hash != want {
			s.t.Errorf("the hash of %s at revision %d is %d, want %d", m.Name, revision, got.Hash, want)
		}
	}
}
