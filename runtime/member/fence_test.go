package member

import (
	"context"
	"errors"
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/leadership"
	"sluice/runtime/workers/leases"
	"sluice/stages/apply/members"
	"sluice/stages/expire"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// inFenceCluster runs a test on members that cannot scrub each other, so that only the test lifts a fence.
func inFenceCluster(t *testing.T, n int, test func(*testing.T, *cluster)) {
	t.Helper()
	inClusterSized(t, map[string]Mailboxes{"size 1": tiny}, n, withoutScrubCalls, test)
}

func withoutScrubCalls(cfg *Config) {
	connect := cfg.Network
	cfg.Network = func(n NetworkConfig) (Network, error) {
		maps.DeleteFunc(n.Answers, func(name string, _ func([]byte) ([]byte, error)) bool {
			return name != announce.Call && name != leases.CallRenew
		})
		return connect(n)
	}
}

func expectErr(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func hasLease(m *Member, id int64) bool {
	view := m.View()
	defer view.Release()
	_, ok := view.Leases.Get(id)
	return ok
}

func TestLeadershipAvoidsFencedMembers(t *testing.T) {
	inFenceCluster(t, 3, func(t *testing.T, c *cluster) {
		first, followers := c.leader(), c.followers()
		fenced, sound := c.members[followers[0]], c.members[followers[1]]
		fenced.fence.Raise(fence.DataDiffers, "")
		expectErr(t, "transfer", c.members[first].MoveLeader(t.Context(), fenced.MemberID()),
			leadership.ErrBadTransferee)

		c.members[first].fence.Raise(fence.DataDiffers, "")
		term := sound.Term()
		time.Sleep(time.Second)
		if c.leader() != followers[1] || sound.Term() != term+1 {
			t.Fatalf("member %d leads after %d elections", c.leader(), sound.Term()-term)
		}
		put(t, sound, "k", "the fenced members form the quorum")

		// An older leader knows nothing of fences.
		expectErr(t, "transfer", sound.replicate.TransferIn(t.Context(), sound.Term(), fenced.MemberID()), nil)
		time.Sleep(time.Second)
		if c.leader() != followers[1] || sound.Term() != term+3 {
			t.Fatalf("member %d leads after %d elections", c.leader(), sound.Term()-term)
		}
	})
}

func TestFencedMemberWithOnlyCompleteLogPassesItOn(t *testing.T) {
	inFenceCluster(t, 3, func(t *testing.T, c *cluster) {
		leader, followers := c.leader(), c.followers()
		fenced, behind := followers[0], followers[1]
		c.members[fenced].fence.Raise(fence.DataDiffers, "")
		c.stop(behind)
		put(t, c.members[leader], "k", "v")
		c.kill(leader)
		c.stop(fenced)
		c.start(fenced)
		c.start(behind)
		c.ready(behind)
		c.ready(fenced)
		time.Sleep(time.Second)
		expectErr(t, "after a restart", c.members[fenced].Fenced(), fence.ErrFenced)
		if value, _ := read(t, c.members[behind], "k"); value != "v" || c.leader() != behind {
			t.Errorf("read %q, and member %d leads", value, c.leader())
		}
	})
}

func TestFencedLeaderSuspendsLeases(t *testing.T) {
	inFenceCluster(t, 1, func(t *testing.T, c *cluster) {
		m := c.members[0]
		grant(t, m, 1, 5)
		m.fence.Raise(fence.DataDiffers, "")
		_, err := m.RenewHere(t.Context(), 1)
		expectErr(t, "renewal", err, expire.ErrNotPrimary)
		_, _, err = m.TimeToLiveHere(t.Context(), 2)
		expectErr(t, "TTL of an unknown lease", err, expire.ErrNotPrimary)
		time.Sleep(10 * time.Second)
		expectErr(t, "lift", m.fence.Lift("test"), nil)
		time.Sleep(5 * time.Second)
		if !hasLease(m, 1) {
			t.Fatal("the lease expired although it could not be renewed")
		}
		time.Sleep(3 * time.Second)
		if hasLease(m, 1) {
			t.Fatal("leases do not expire after the fence")
		}
	})
}

func TestFencedMemberStartsNoMaintenance(t *testing.T) {
	inFenceCluster(t, 1, func(t *testing.T, c *cluster) {
		m, ctx := c.members[0], t.Context()
		revision := put(t, m, "k", strings.Repeat("v", 1<<20))
		_, backup, err := m.Snapshot(ctx)
		expectErr(t, "backup", err, nil)
		offer, err := m.snapshots.Create(ctx)
		expectErr(t, "snapshot", err, nil)
		image, _ := m.snapshots.Image(offer.GetMetadata().GetIndex())

		m.fence.Raise(fence.DataDiffers, "")
		_, err = io.Copy(io.Discard, backup)
		expectErr(t, "backup in flight", errors.Join(err, backup.Close()), fence.ErrFenced)
		_, err = image.WriteTo(io.Discard)
		expectErr(t, "snapshot in flight", errors.Join(err, image.Close()), fence.ErrFenced)
		if _, ok := m.snapshots.Image(offer.GetMetadata().GetIndex()); ok {
			t.Error("an earlier snapshot can still be sent")
		}
		_, _, err = m.Snapshot(ctx)
		expectErr(t, "backup", err, fence.ErrFenced)
		_, err = m.Propose(ctx, &wire.Request{Compaction: &wire.CompactionRequest{Revision: revision}}, propose.Client)
		expectErr(t, "compaction", err, fence.ErrFenced)
		_, err = m.ProposeConfChange(ctx, members.Add(members.Member{ID: 7, PeerURLs: []string{peerURL(7)}}), nil)
		expectErr(t, "membership change", err, fence.ErrFenced)
		expectErr(t, "defragmentation", m.Defragment(ctx), fence.ErrFenced)
		expectErr(t, "CORRUPT alarm", m.raiseCorrupt(ctx, 7), fence.ErrFenced)
	})
}

func TestForceNewClusterRefusesFencedDirectory(t *testing.T) {
	inFenceCluster(t, 2, func(t *testing.T, c *cluster) {
		c.members[0].fence.Raise(fence.DataDiffers, "")
		c.stopAll()
		c.configs[0].ForceNewCluster = true
		_, err := New(t.Context(), c.configs[0])
		expectErr(t, "start", err, fence.ErrFenced)
		expectErr(t, "remove the marker", fence.Remove(c.configs[0].snapDir()), nil)
		m := c.start(0)
		c.ready(0)
		put(t, m, "k", "v")
		expectErr(t, "without the marker", m.Fenced(), nil)
	})
}

func TestDifferingMembershipStopsMember(t *testing.T) {
	inFenceCluster(t, 1, func(t *testing.T, c *cluster) {
		m := c.members[0]
		c.members[0] = nil
		defer c.cancels[0]()
		m.fence.Raise(fence.MembershipDiffers, "")
		<-m.Done()
		expectErr(t, "stop", m.Stop(context.Background()), fence.ErrMembershipDiffers)
		_, err := New(t.Context(), c.configs[0])
		expectErr(t, "restart", err, fence.ErrMembershipDiffers)
	})
}
