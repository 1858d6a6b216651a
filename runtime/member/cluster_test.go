package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/runtime"
	"sluice/runtime/workers/leadership"
	"sluice/stages/apply/members"
	"sluice/stages/expire"
	"sluice/stages/propose"
	"sluice/stages/replicate/peer/ask"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/simnet"
	"sluice/tests/testkit/wait"
)

// cluster is whole members over a simulated network, in one bubble.
type cluster struct {
	t       *testing.T
	dir     string
	net     *simnet.Net
	change  func(*Config)
	initial string
	configs []Config
	members []*Member // nil while not running
	// reachable is those members by peer URL: the test writes it, the members' questions to each other read it.
	reachable sync.Map
	cancels   []context.CancelFunc
}

// inCluster runs a test with n founding members, with mailboxes of each size. The network takes a millisecond
// one way.
func inCluster(t *testing.T, n int, change func(*Config), test func(t *testing.T, c *cluster)) {
	t.Helper()
	inClusterSized(t, sizes, n, change, test)
}

// costlySizes returns the mailbox sizes for expensive tests. The unit tests run only size 1, which is the more
// likely to deadlock.
func costlySizes() map[string]Mailboxes {
	return longtest.PickForIntegration(map[string]Mailboxes{"size 1": tiny}, sizes)
}

// inClusterSized is inCluster for the given mailbox sizes.
func inClusterSized(
	t *testing.T, sizes map[string]Mailboxes, n int, change func(*Config), test func(*testing.T, *cluster),
) {
	t.Helper()
	for name, boxes := range sizes {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bubble.Test(t, func(t *testing.T) {
				c := newTestCluster(t, dir, n, boxes, change)
				c.startAll()
				defer c.stopAll()
				test(t, c)
			})
		})
	}
}

func newTestCluster(t *testing.T, dir string, n int, boxes Mailboxes, change func(*Config)) *cluster {
	c := &cluster{t: t, dir: dir, net: simnet.New(1, 0), change: change}
	c.net.Set(simnet.Faults{DelayMin: time.Millisecond, DelayMax: 2 * time.Millisecond})
	var initial []string
	for i := range n {
		initial = append(initial, fmt.Sprintf("m%d=%s", i+1, peerURL(i)))
	}
	c.initial = strings.Join(initial, ",")
	for i := range n {
		c.add(i, boxes)
	}
	return c
}

func peerURL(i int) string { return fmt.Sprintf("http://127.0.0.1:%d", 1000+i) }

// add makes the configuration of the member with index i.
func (c *cluster) add(i int, boxes Mailboxes) {
	cfg := testConfig(c.t, filepath.Join(c.dir, fmt.Sprint("m", i+1)), boxes)
	cfg.Name, cfg.InitialCluster = fmt.Sprint("m", i+1), c.initial
	cfg.AdvertisePeerURLs = []string{peerURL(i)}
	cfg.AdvertiseClientURLs = []string{fmt.Sprintf("http://127.0.0.1:%d", 2000+i)}
	cfg.MappingBytes, cfg.SnapshotCount, cfg.TickAdvance = 64<<20, 10_000, true
	cfg.SegmentBytes = longtest.PickForIntegration[int64](256<<10, 4<<20)
	cfg.Network = func(n NetworkConfig) (Network, error) {
		return c.net.Join(n.MemberID, n.Inbox, n.Images, n.Databases).Answer(n.Answers), nil
	}
	cfg.Neighbours = clusterNeighbours{cluster: c}
	if c.change != nil {
		c.change(&cfg)
	}
	c.configs, c.members, c.cancels = append(c.configs, cfg), append(c.members, nil), append(c.cancels, nil)
}

// clusterNeighbours answers for the running members of a cluster, over the same ways as raft's messages.
type clusterNeighbours struct {
	nobody
	cluster *cluster
}

func (n clusterNeighbours) at(urls []string) (*Member, error) {
	if m, ok := n.cluster.reachable.Load(urls[0]); ok {
		return m.(*Member), nil
	}
	return nil, errSilent
}

func (n clusterNeighbours) Version(_ context.Context, urls []string) (server, cluster string, err error) {
	m, err := n.at(urls)
	if err != nil {
		return "", "", err
	}
	return m.cfg.Version.String(), m.net.Members().ClusterVersion(), nil
}

func (n clusterNeighbours) Cluster(_ context.Context, urls []string) (id uint64, list []ask.Member, err error) {
	m, err := n.at(urls)
	if err != nil {
		return 0, nil, err
	}
	for _, x := range m.net.Members().List() {
		list = append(list, ask.Member(x))
	}
	return m.ClusterID(), list, nil
}

func (n clusterNeighbours) DowngradeEnabled(ctx context.Context, urls []string) (bool, error) {
	m, err := n.at(urls)
	if err != nil {
		return false, err
	}
	return false, m.Barrier(ctx, nil)
}

func (n clusterNeighbours) Renew(ctx context.Context, urls []string, id int64) (ttl int64, err error) {
	m, err := n.at(urls)
	if err != nil {
		return 0, err
	}
	return m.RenewHere(ctx, id)
}

func (n clusterNeighbours) TimeToLive(ctx context.Context, urls []string, id int64) (granted, remaining int64, err error) {
	m, err := n.at(urls)
	if err != nil {
		return 0, 0, err
	}
	return m.TimeToLiveHere(ctx, id)
}

// start runs a member; it does not wait until it is ready.
func (c *cluster) start(i int) *Member {
	c.t.Helper()
	m, err := New(context.Background(), c.configs[i])
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	enforceEdges(c.t, m)
	m.Start(ctx)
	c.members[i], c.cancels[i] = m, cancel
	c.reachable.Store(c.configs[i].AdvertisePeerURLs[0], m)
	return m
}

func (c *cluster) startAll() {
	c.t.Helper()
	for i := range c.configs {
		c.start(i)
	}
	for i := range c.members {
		c.ready(i)
	}
}

func (c *cluster) ready(i int) {
	c.t.Helper()
	m := c.members[i]
	select {
	case <-m.Ready():
	case <-m.Done():
		c.t.Fatalf("member %d stopped: %v", i, m.Stop(context.Background()))
	case <-time.After(30 * time.Second):
		c.t.Fatalf("member %d is not ready", i)
	}
}

func (c *cluster) stop(i int) {
	c.t.Helper()
	if m := c.members[i]; m != nil {
		c.members[i] = nil
		c.reachable.Delete(c.configs[i].AdvertisePeerURLs[0])
		if err := m.Stop(context.Background()); err != nil {
			c.t.Errorf("stop member %d: %v", i, err)
		}
		c.cancels[i]()
	}
}

// removed waits until a member that was removed ends by itself.
func (c *cluster) removed(i int) {
	c.t.Helper()
	m := c.members[i]
	<-m.Done()
	c.members[i] = nil
	if err := m.Stop(context.Background()); !errors.Is(err, leadership.ErrRemoved) {
		c.t.Errorf("the removed member: %v", err)
	}
	c.cancels[i]()
}

func (c *cluster) stopAll() {
	for i := range c.members {
		c.stop(i)
	}
}

// errKilled is the end of a member that a test kills.
var errKilled = errors.New("killed")

// kill ends a member without any order. Its process is gone: the others see its address refuse them.
func (c *cluster) kill(i int) {
	c.t.Helper()
	m := c.members[i]
	c.members[i] = nil
	c.reachable.Delete(c.configs[i].AdvertisePeerURLs[0])
	m.loops.Cancel(&runtime.StageError{Stage: "test", Err: errKilled})
	if err := m.Stop(context.Background()); !errors.Is(err, errKilled) {
		c.t.Errorf("the killed member %d: %v", i, err)
	}
	c.net.Crash(m.MemberID())
	c.cancels[i]()
}

// leader waits until the running members agree on a leader, and returns its index.
func (c *cluster) leader() int {
	c.t.Helper()
	for range wait.Limit / (10 * time.Millisecond) {
		if at, ok := c.agreed(); ok {
			return at
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.t.Fatal("no leader")
	return 0
}

func (c *cluster) agreed() (leader int, ok bool) {
	leader = -1
	var id uint64
	for i, m := range c.members {
		if m == nil {
			continue
		}
		st := m.replicate.Standing()
		if st.Leader == 0 || id != 0 && st.Leader != id {
			return 0, false
		}
		id = st.Leader
		if st.Leading && st.CommittedTerm == st.Term {
			leader = i
		}
	}
	return leader, leader >= 0
}

// followers are the running members that do not lead.
func (c *cluster) followers() (list []int) {
	l := c.leader()
	for i, m := range c.members {
		if m != nil && i != l {
			list = append(list, i)
		}
	}
	return list
}

// same waits until all running members have applied what any of them knows to be committed, and compares their hashes.
// A write's answer comes before AppliedIndex counts it, so that one would not do.
func (c *cluster) same() {
	c.t.Helper()
	index := uint64(0)
	for _, m := range c.members {
		if m != nil {
			index = max(index, m.CommitIndex())
		}
	}
	var want *kvHash
	for i, m := range c.members {
		if m == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		if err := m.Applied(ctx, index); err != nil {
			c.t.Errorf("member %d does not reach entry %d: it is at %d, committed %d: %v",
				i, index, m.AppliedIndex(), m.CommitIndex(), err)
		}
		cancel()
		got := hashOf(c.t, m)
		if want == nil {
			want = &got
		}
		if got != *want {
			c.t.Errorf("member %d: hash %+v, want %+v", i, got, *want)
		}
	}
}

type kvHash struct {
	hash     uint32
	revision int64
}

func hashOf(t *testing.T, m *Member) kvHash {
	t.Helper()
	view := m.View()
	defer view.Release()
	hash, _, rev, err := view.KV.HashKV(0)
	if err != nil {
		t.Fatal(err)
	}
	return kvHash{hash, rev}
}

// read is a linearizable read of one key; found is false without it.
func read(t *testing.T, m *Member, key string) (value string, found bool) {
	t.Helper()
	if err := m.Barrier(t.Context(), nil); err != nil {
		t.Fatalf("read barrier: %v", err)
	}
	value = get(m, key)
	return value, value != ""
}

// Three members elect one leader; writes and linearizable reads through each of them see each other; all states
// are equal, also after a restart of everybody.
func TestClusterServesThroughEveryMember(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		for round := range 20 {
			for i, m := range c.members {
				key, value := fmt.Sprint("k", i), fmt.Sprint(round)
				put(t, m, key, value)
				for j, other := range c.members {
					if got, _ := read(t, other, key); got != value {
						t.Fatalf("member %d reads %q, member %d has written %q", j, got, i, value)
					}
				}
			}
		}
		c.same()
		c.stopAll()
		c.startAll()
		for i, m := range c.members {
			if got, _ := read(t, m, "k1"); got != "19" {
				t.Errorf("member %d reads %q after the restart", i, got)
			}
		}
		put(t, c.members[2], "after", "v")
		c.same()
	})
}

// The others go on without the leader when its process dies, within a fraction of the election timeout, and it
// catches up when it is back.
func TestLeaderDies(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		put(t, c.members[0], "before", "v")
		dead := c.leader()
		survivor := c.members[c.followers()[0]]
		c.kill(dead)
		died := time.Now()
		put(t, survivor, "after", "v") // it waits for the next leader
		if gap := time.Since(died); gap > 300*time.Millisecond {
			t.Errorf("no write for %v", gap)
		}
		c.start(dead)
		c.ready(dead)
		if _, found := read(t, c.members[dead], "after"); !found {
			t.Error("the member that came back does not read what was written without it")
		}
		c.same()
	})
}

// Leadership is handed over on request, and before the leader stops: writes then hardly wait.
func TestLeadershipIsHandedOver(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		l, f := c.leader(), c.followers()
		leader := c.members[l]
		err := c.members[f[0]].MoveLeader(t.Context(), c.members[f[1]].MemberID())
		if !errors.Is(err, leadership.ErrNotLeader) {
			t.Errorf("a follower was asked to move the leader: %v", err)
		}
		if err := leader.MoveLeader(t.Context(), 4711); !errors.Is(err, leadership.ErrBadTransferee) {
			t.Errorf("leadership for a stranger: %v", err)
		}
		if err := leader.MoveLeader(t.Context(), leader.MemberID()); err != nil {
			t.Errorf("leadership for the leader: %v", err)
		}
		if err := leader.MoveLeader(t.Context(), c.members[f[1]].MemberID()); err != nil {
			t.Fatal(err)
		}
		if l = c.leader(); l != f[1] {
			t.Fatalf("member %d leads, not %d", l, f[1])
		}
		survivor := c.members[f[0]]
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			c.stop(l)
		}()
		var longest time.Duration
		for done := false; !done; {
			select {
			case <-stopped:
				done = true
			default:
			}
			began := time.Now()
			for {
				r, err := survivor.Propose(t.Context(), request("k", "v"), propose.Client)
				if err == nil && r.Err == nil {
					break
				}
				time.Sleep(time.Millisecond)
			}
			longest = max(longest, time.Since(began))
			time.Sleep(time.Millisecond)
		}
		if longest > 100*time.Millisecond {
			t.Errorf("no write for %v", longest)
		}
		c.same()
	})
}

// A leader that stops does not wait for a voter that cannot lead, though it has been connected for longest: here its
// disk does not answer.
func TestHandedOverToWhoCanLead(t *testing.T) {
	disks := map[string]*faultyDisk{}
	inCluster(t, 5, func(c *Config) {
		disks[c.Name] = &faultyDisk{}
		c.Disk = disks[c.Name]
	}, func(t *testing.T, c *cluster) {
		l, f := c.leader(), c.followers()
		stuck := slices.MinFunc(f, func(a, b int) int {
			x, y := c.members[a].MemberID(), c.members[b].MemberID()
			return cmp.Or(c.members[l].ActiveSince(x).Compare(c.members[l].ActiveSince(y)), cmp.Compare(x, y))
		})
		survivor := c.members[f[0]]
		if stuck == f[0] {
			survivor = c.members[f[1]]
		}
		_, release := disks[c.configs[stuck].Name].stall(t)
		defer release()
		put(t, survivor, "before", "v")
		time.Sleep(c.configs[l].Heartbeat) // the leader has looked at the logs of the others
		began := time.Now()
		c.stop(l)
		put(t, survivor, "after", "v")
		if gap := time.Since(began); gap > 100*time.Millisecond {
			t.Errorf("no write for %v", gap)
		}
	})
}

// join starts a new member of the running cluster, added as a learner, waits until it is ready and returns its index.
func (c *cluster) join(boxes Mailboxes, through *Member) int {
	c.t.Helper()
	i := c.admit(boxes, through)
	c.ready(i)
	return i
}

// admit is join that does not wait.
func (c *cluster) admit(boxes Mailboxes, through *Member) int {
	c.t.Helper()
	return c.admitAs(members.Member{IsLearner: true}, boxes, through)
}

// admitAs is admit for a learner or a voter, as x says.
func (c *cluster) admitAs(x members.Member, boxes Mailboxes, through *Member) int {
	c.t.Helper()
	i := len(c.configs)
	x.ID, x.PeerURLs = uint64(1000+i), []string{peerURL(i)}
	if r, err := through.ProposeConfChange(c.t.Context(), members.Add(x), nil); err != nil || r.Err != nil {
		c.t.Fatal(err, r.Err)
	}
	for at, m := range c.members { // the new one asks any of them who is a member
		if m == nil {
			continue
		}
		if err := m.Applied(c.t.Context(), through.AppliedIndex()); err != nil {
			c.t.Fatalf("member %d does not apply the addition: %v", at, err)
		}
	}
	c.initial += fmt.Sprintf(",m%d=%s", i+1, peerURL(i))
	c.add(i, boxes)
	c.configs[i].NewCluster, c.configs[i].InitialCluster = false, c.initial
	c.start(i)
	return i
}

// Two voters that are removed at once, each of whom would have left the other behind, are not both removed.
func TestLastVoterStays(t *testing.T) {
	inCluster(t, 2, nil, func(t *testing.T, c *cluster) {
		put(t, c.members[0], "before", "v")
		l, f := c.leader(), c.followers()[0]
		leader, gone := c.members[l], c.members[f]
		r, err := leader.ProposeConfChange(t.Context(), members.Remove(gone.MemberID()), nil)
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		r, err = leader.ProposeConfChange(t.Context(), members.Remove(leader.MemberID()), nil)
		if err != nil || !errors.Is(r.Err, members.ErrLastVoter) {
			t.Errorf("the last voter: %v, %v", err, r.Err)
		}
		put(t, leader, "after", "v")
		c.removed(f)
	})
}

// The removal of one of two voters takes effect only once the other can lead alone. Until then it needs this vote.
func TestRemovedLeaderIsNeededForAWhile(t *testing.T) {
	inCluster(t, 2, nil, func(t *testing.T, c *cluster) {
		put(t, c.members[0], "before", "v")
		l, f := c.leader(), c.followers()[0]
		gone, left := c.members[l], c.members[f]
		go func() {
			time.Sleep(time.Millisecond / 2) // the entry is on its way, its answer is not
			c.net.Cut(gone.MemberID(), left.MemberID())
		}()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := gone.propose.ProposeConfChange(ctx, members.Remove(gone.MemberID()), nil)
		if err == nil || gone.net.Members().Removed(gone.MemberID()) {
			t.Errorf("the removal took effect without the remaining voter: error %v", err)
		}
		if left.net.Members().Removed(gone.MemberID()) {
			t.Fatal("the news got through")
		}
		c.net.Heal()
		put(t, left, "after", "v")
		c.removed(l)
	})
}

// One member becomes two: from the addition on nothing is committed without the new one, which must not ask for it.
func TestOneBecomesTwo(t *testing.T) {
	inCluster(t, 1, nil, func(t *testing.T, c *cluster) {
		put(t, c.members[0], "before", "v")
		began := time.Now()
		i := c.admitAs(members.Member{}, c.configs[0].Mailboxes, c.members[0])
		c.ready(i)
		put(t, c.members[i], "after", "v")
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("no write for %v", took)
		}
		c.same()
	})
}

// leaderBut waits until the members but one agree on a leader.
func (c *cluster) leaderBut(i int) int {
	m := c.members[i]
	c.members[i] = nil
	defer func() { c.members[i] = m }()
	return c.leader()
}

// A leader whose log cannot be written hands over, says that it is not ready, and follows again when its disk
// answers; nothing that was acknowledged is lost.
func TestStalledLeaderHandsOver(t *testing.T) {
	disks := map[string]*faultyDisk{}
	inCluster(t, 3, func(c *Config) {
		disks[c.Name] = &faultyDisk{}
		c.Disk, c.DiskStallMax = disks[c.Name], c.Election
	}, func(t *testing.T, c *cluster) {
		put(t, c.members[0], "before", "v")
		l := c.leader()
		leader, follower := c.members[l], c.members[c.followers()[0]]
		_, release := disks[c.configs[l].Name].stall(t)
		began := time.Now()
		lost := make(chan error, 1)
		go func() {
			_, err := leader.Propose(t.Context(), request("at the stalled one", "v"), propose.Client)
			lost <- err
		}()
		for follower.Leader() == leader.MemberID() || follower.Leader() == 0 {
			time.Sleep(10 * time.Millisecond)
		}
		put(t, follower, "elsewhere", "v")
		if gap := time.Since(began); gap > 2*c.configs[l].Election {
			t.Errorf("no write for %v", gap)
		}
		if !errors.Is(leader.Stalled(), ErrDiskStalled) || follower.Stalled() != nil {
			t.Errorf("stalled: %v at the leader, %v at a follower", leader.Stalled(), follower.Stalled())
		}
		release()
		if err := <-lost; err != nil {
			t.Logf("the put at the stalled leader has an unknown outcome: %v", err)
		}
		for leader.Stalled() != nil {
			time.Sleep(10 * time.Millisecond)
		}
		put(t, leader, "after", "v")
		for _, key := range []string{"before", "elsewhere", "after"} {
			if _, found := read(t, leader, key); !found {
				t.Errorf("%s is lost", key)
			}
		}
		c.same()
	})
}

// A renewal through any member is the leader's; a change of leader never shortens a lease, and lengthens it by two
// election timeouts at most; a lease that runs out is gone everywhere.
func TestLeasesAcrossMembers(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		const ttl = 10
		grant(t, c.members[0], 5, ttl)
		for range 5 {
			for i, m := range c.members {
				if got, err := m.Renew(t.Context(), 5); err != nil || got != ttl {
					t.Fatalf("renewal through member %d: %d, %v", i, got, err)
				}
			}
			time.Sleep(3 * time.Second)
			c.kill(c.leader())
			l := c.leader()
			_, left, err := c.members[l].TimeToLive(t.Context(), 5)
			if err != nil || left < ttl-1 || left > ttl+2 {
				t.Errorf("%d seconds left at the new leader, %v", left, err)
			}
			for i, m := range c.members {
				if m == nil {
					c.start(i)
					c.ready(i)
				}
			}
		}
		if _, err := c.members[c.followers()[0]].Renew(t.Context(), 6); !errors.Is(err, expire.ErrNotFound) {
			t.Errorf("renewal of a lease that is not there: %v", err)
		}
		wait.Advance(3 * time.Second) // so that the renewal decides, and not the last election's extension
		renewed := time.Now()
		if _, err := c.members[0].Renew(t.Context(), 5); err != nil {
			t.Fatal(err)
		}
		for get(c.members[1], "leased/5") != "" {
			time.Sleep(50 * time.Millisecond)
		}
		if d := time.Since(renewed); d < ttl*time.Second || d > (ttl+1)*time.Second {
			t.Errorf("the lease has lived for %v", d)
		}
		c.same()
	})
}

// A member that is cut off answers no linearizable read, and the old leader acknowledges no write; the others go on,
// and afterwards all agree on what was acknowledged.
func TestPartition(t *testing.T) {
	inCluster(t, 3, nil, func(t *testing.T, c *cluster) {
		put(t, c.members[0], "k", "old")
		l := c.leader()
		old := c.members[l]
		c.net.Isolate(old.MemberID())
		failed := make(chan error, 2)
		go func() { failed <- old.Barrier(t.Context(), nil) }()
		go func() {
			_, err := old.Propose(t.Context(), request("k", "never"), propose.Client)
			failed <- err
		}()
		other := c.members[c.leaderBut(l)]
		put(t, other, "k", "new")
		for range 2 {
			if err := <-failed; err == nil {
				t.Error("the isolated leader answered")
			}
		}
		c.net.Heal()
		for old.Leader() != other.MemberID() {
			time.Sleep(10 * time.Millisecond)
		}
		if got, _ := read(t, old, "k"); got != "new" {
			t.Errorf("read %q", got)
		}
		c.same()
	})
}
