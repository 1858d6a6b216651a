package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/condition"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
)

// awaitRecovery checks that trouble ends: every member catches up with a bounded number of bytes, and the status is OK.
func (s *sim) awaitRecovery(troubles *sync.WaitGroup) {
	began, before := time.Now(), s.received()
	troubles.Wait()
	time.Sleep(outageMax / 2) // lets the referee see what the last returns do
	s.insist("recover", func(ctx context.Context) error {
		if err := s.endAlarm(ctx); err != nil {
			return err
		}
		return s.checkCaughtUp(ctx)
	})
	s.insist("the status", s.checkStatus)
	s.note("all members have caught up, and the status is OK")

	// A member may need the whole log and a few snapshots. The rest is the traffic of the small clients.
	var limit int64
	s.locked(func() { limit = s.written + 10*(s.bulk.dataBytes+s.bulk.requestBytes()+1<<20) })
	limit += int64(time.Since(began).Seconds() * (256 << 10))
	for n, bytes := range s.received() {
		if got := bytes - before[n]; got > limit {
			s.fail(troubleEnds, "%s has received %d bytes since %s, want at most %d", n, got, s.at(began), limit)
		}
	}
}

// awaitClients checks that a write of each client succeeds again, on whatever route it has, and that the lock is taken.
func (s *sim) awaitClients() {
	began := time.Now()
	s.insist("serve the clients again", func(context.Context) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		for client, at := range s.servedAt {
			if at.Before(began) {
				return fmt.Errorf("%s has had no success since %s", client, s.at(at))
			}
		}
		return nil
	})
}

// received returns how many bytes each node has been sent by its peers.
func (s *sim) received() map[*node]int64 {
	bytes, nodes := map[*node]int64{}, s.all()
	for _, to := range nodes {
		for _, from := range nodes {
			bytes[to] += s.cluster.Net.Carried(from.Addr, to.Addr)
		}
	}
	return bytes
}

// endAlarm follows the runbook for a full database, if one is full.
func (s *sim) endAlarm(ctx context.Context) error {
	var needed bool
	s.locked(func() {
		needed = s.health.alarm() && s.bulk.quotaBytes > 0 ||
			slices.ContainsFunc(s.nodes, func(n *node) bool { return n.full })
	})
	if !needed {
		return nil
	}
	s.note("the operator compacts, defragments and disarms")
	c := s.office.anyMember()
	if err := s.compact(ctx, c); err != nil {
		return err
	}
	for _, n := range s.all() {
		_, _ = pb.NewMaintenanceClient(s.office.to(n)).Defragment(ctx, &pb.DefragmentRequest{}) // the status decides
	}
	maintenance := pb.NewMaintenanceClient(c)
	alarms, err := maintenance.Alarm(ctx, &pb.AlarmRequest{})
	for _, a := range alarms.GetAlarms() {
		disarm := &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: pb.AlarmType_NOSPACE}
		_, err = maintenance.Alarm(ctx, disarm)
	}
	sleep(ctx, 2*surveyInterval)
	return err
}

// checkCaughtUp makes a write through every voter, and waits for every member to have it.
func (s *sim) checkCaughtUp(ctx context.Context) error {
	client, members, err := s.listMembers(ctx)
	if err != nil {
		return err
	}
	// An addition can follow the removal of its member: one that had timed out, or under auto one that the member has
	// asked for just before it was stopped.
	for _, m := range members {
		known := slices.ContainsFunc(s.all(), func(n *node) bool { return entryOf(members, n) == m })
		if (m.Name == "" || s.auto && m.IsLearner) && !known {
			_, _ = client.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: m.ID}) // the status decides
		}
	}
	var revision int64
	for _, n := range s.all() {
		m := entryOf(members, n)
		if m == nil {
			return fmt.Errorf("%s is not listed", n)
		}
		if !m.IsLearner {
			revision, err = s.office.to(n).put(ctx, "k", "")
		}
		if err != nil {
			return fmt.Errorf("put through %s: %w", n, err)
		}
	}
	sleep(ctx, 4*(s.commit+s.delay))
	for _, n := range s.all() {
		got, err := pb.NewKVClient(s.office.to(n)).Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true})
		if err != nil || got.Header.Revision < revision {
			return fmt.Errorf("%s is at revision %d of %d: %v", n, got.GetHeader().GetRevision(), revision, err)
		}
	}
	return nil
}

// checkStatus returns the first finding of sluice status that describes a fault which should have ended.
func (s *sim) checkStatus(ctx context.Context) error {
	n := s.office.anyNode()
	_, _ = s.office.to(n).put(ctx, "k", "") // renews the token if necessary
	page, err := s.office.host.Get(ctx, n.ClientURL+statuspage.JSONPath, s.office.currentToken())
	var status report.Cluster
	if err == nil {
		err = json.Unmarshal(page, &status)
	}
	if i := slices.IndexFunc(status.Findings, s.isUnexpected); i >= 0 {
		return fmt.Errorf("%s reports %s: %s", n, status.Findings[i].Kind, status.Findings[i].Text)
	}
	return err
}

// isUnexpected excludes the findings that are about past faults, or about how the world is set up.
func (s *sim) isUnexpected(f condition.Condition) bool {
	switch f.Kind {
	case condition.Restarts, condition.Elections:
		return false
	case condition.NoTolerance:
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.health.voters >= 3
	case condition.Quota, condition.EarlyCompaction:
		return s.bulk.quotaBytes == 0
	case condition.Slow: // a new WAL segment takes several syncs in a row
		return 4*(s.commit+s.delay) < rules.SlowAbove
	case condition.Unlisted: // the operator does not restart the old members after adding one
		return !slices.ContainsFunc(s.all(), func(n *node) bool { return n.joiner })
	case condition.PrefixQuota:
		return s.bulk.dataBytes == 0
	}
	return true
}

func (s *sim) hashOf(ctx context.Context, n *node, revision int64) (*pb.HashKVResponse, error) {
	return pb.NewMaintenanceClient(s.office.to(n)).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
}

// checkHashes compares the members' data.
func (s *sim) checkHashes() {
	s.insist("compare the hashes", func(ctx context.Context) error {
		var first *pb.HashKVResponse
		nodes := s.all()
		for _, n := range nodes {
			s.scrape(ctx, n)
			hash, err := s.hashOf(ctx, n, first.GetHashRevision())
			switch {
			case is(err, errNotForLearners):
			case err != nil:
				return fmt.Errorf("%s: %w", n, err)
			case first == nil:
				first = hash
			case hash.CompactRevision != first.CompactRevision:
				// As in etcd, the hash at the revision of a compaction may date from before it. A write moves past that.
				_, _ = s.office.to(n).put(ctx, "k", "")
				return fmt.Errorf("%s is compacted at %d, and others at %d", n, hash.CompactRevision, first.CompactRevision)
			case hash.Hash != first.Hash:
				s.fail(membersAgree, "the hash of %s differs at revision %d", n, first.HashRevision)
			}
		}
		return nil
	})
}
