package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/internal/condition"
	"sluice/internal/keyscan"
	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/server/access/redact"
	"sluice/server/report"
)

const (
	// compareAttempts bounds how often a comparison begins again because a compaction has come in between.
	compareAttempts = 4
	compareRetry    = time.Second
	catchUpPoll     = 100 * time.Millisecond
)

var errCompacting = errors.New("the members keep compacting, or have not compacted at the same revision")

// addComparison compares the members' data, and adds the result to c as a notice or as findings.
func (s *source) addComparison(ctx context.Context, c *report.Cluster) {
	self := memberOf(c, c.Self)
	if self == nil { // no member has responded, which is already a finding
		return
	}
	t := s.target
	if len(t.Endpoints) == 0 {
		t.Endpoints = []string{self.ClientURL}
	}
	var found []condition.Condition
	err := errCompacting
	for attempt := 0; errors.Is(err, errCompacting) && attempt < compareAttempts; attempt++ {
		sleep.For(ctx, time.Duration(attempt)*compareRetry)
		var all *survey
		all, err = newSurvey(ctx, t, s.timeout)
		if err == nil {
			found, err = all.compare(ctx, c.ID)
			all.close()
		}
	}
	if err != nil {
		found = []condition.Condition{notCompared("The members were", err)}
	}
	for _, f := range found {
		if f.Level == condition.Info {
			c.Notices = append(c.Notices, f)
		} else {
			c.Findings, c.Summary = slices.Insert(c.Findings, 0, f), ""
		}
	}
}

func notCompared(subject string, err error) condition.Condition {
	return condition.Endpoint.Bad("%s not compared: %s.", subject, redact.Text(strings.ReplaceAll(err.Error(), "\n", "; ")))
}

// compare hashes the data at the newest revision that any member has. A learner refuses to hash its history, so its
// keys and values at that revision are read, and compared with those of a voter.
func (s *survey) compare(ctx context.Context, cluster string) (found []condition.Condition, _ error) {
	if text.Hex(s.header.GetClusterId()) != cluster {
		return nil, errors.New("another cluster responds at the client URL")
	}
	var revision int64
	var voters, learners []*surveyed
	for _, m := range s.members {
		revision = max(revision, m.status.GetHeader().GetRevision())
		switch {
		case m.err != nil:
			found = append(found, notCompared(m.name()+" was", m.err))
		case m.IsLearner:
			learners = append(learners, m)
		default:
			voters = append(voters, m)
		}
	}
	if len(voters) == 0 {
		return found, nil
	}
	history, err := s.compareBy(ctx, revision, "keys and history", voters, s.hashHistory)
	if err != nil || len(learners) == 0 {
		return append(found, history...), err
	}
	keys, err := s.compareBy(ctx, revision, "keys and values", append(learners, voters[0]), s.hashKeys)
	return slices.Concat(found, history, keys), err
}

// digest is a member's hash. Two can be compared only if they have the same compact revision.
type digest struct {
	hash      uint32
	compacted int64
}

type hasher func(ctx context.Context, m *surveyed, revision int64) (digest, error)

func (s *survey) compareBy(
	ctx context.Context, revision int64, subject string, members []*surveyed, hash hasher,
) (found []condition.Condition, _ error) {
	digests, errs := make([]digest, len(members)), make([]error, len(members))
	var hashing sync.WaitGroup
	for i, m := range members {
		hashing.Go(func() { digests[i], errs[i] = s.onceCaughtUp(s.authorized(ctx, m), m, revision, hash) })
	}
	hashing.Wait()
	names, compacted := map[uint32][]string{}, map[int64]bool{}
	last := 0 // of those that have responded
	for i, m := range members {
		switch {
		case errors.Is(rpctypes.Error(errs[i]), rpctypes.ErrCompacted):
			return nil, errCompacting
		case errs[i] != nil:
			found = append(found, notCompared(m.name()+" was", plain(errs[i])))
		default:
			names[digests[i].hash], compacted[digests[i].compacted] = append(names[digests[i].hash], m.name()), true
			last = i
		}
	}
	var groups []string
	for _, sum := range slices.Sorted(maps.Keys(names)) {
		groups = append(groups, fmt.Sprintf("%d on %s", sum, text.List(names[sum])))
	}
	switch {
	case len(compacted) > 1:
		return nil, errCompacting
	case len(groups) > 1 && digests[last].compacted > 0 && s.isEmpty(ctx, members[last], revision):
		return s.compareBy(ctx, revision, "keys and values", members, s.hashKeys)
	case len(groups) > 1:
		found = append(found, condition.Mismatch.Bad("The members' %s differ at revision %d. The hash is %s.",
			subject, revision, strings.Join(groups, ", but ")))
	case len(members) == 1 && len(found) == 0:
		found = append(found, condition.Condition{Level: condition.Info, Kind: condition.Notice,
			Text: fmt.Sprintf("There is no second voter to compare. The hash at revision %d is %s.", revision, groups[0])})
	case len(members)-len(found) > 1:
		found = append(found, condition.Condition{Level: condition.Info, Kind: condition.Notice,
			Text: fmt.Sprintf("The %s agree at revision %d. The hash is %s.", subject, revision, groups[0])})
	}
	return found, nil
}

// isEmpty reports whether m has no keys at the revision. The hash of its history then depends on how far its last
// compaction has got. It is also true if the revision is compacted by now, so that the comparison begins again.
func (s *survey) isEmpty(ctx context.Context, m *surveyed, revision int64) bool {
	ctx, cancel := context.WithTimeout(s.authorized(ctx, m), s.timeout)
	defer cancel()
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: revision, CountOnly: true, Serializable: true}
	got, err := pb.NewKVClient(m.conn).Range(ctx, all)
	return err == nil && got.Count == 0 || errors.Is(rpctypes.Error(err), rpctypes.ErrCompacted)
}

// onceCaughtUp waits for up to the timeout until the member has the revision.
func (s *survey) onceCaughtUp(ctx context.Context, m *surveyed, revision int64, hash hasher) (digest, error) {
	for deadline := time.Now().Add(s.timeout); time.Now().Before(deadline) && ctx.Err() == nil; sleep.For(ctx, catchUpPoll) {
		d, err := hash(ctx, m, revision)
		if !errors.Is(rpctypes.Error(err), rpctypes.ErrFutureRev) {
			return d, err
		}
	}
	return digest{}, fmt.Errorf("it has not reached revision %d within --timeout", revision)
}

// hashHistory asks an idle cluster for the hash of its newest revision without naming it. etcd takes the hash for the
// revision of its last compaction from a cache, which a restarted member lacks, and the two cannot be compared.
func (s *survey) hashHistory(ctx context.Context, m *surveyed, revision int64) (digest, error) {
	behind := func(m *surveyed) bool { return m.err == nil && m.status.GetHeader().GetRevision() != revision }
	if !slices.ContainsFunc(s.members, behind) {
		d, hashed, err := s.hashAt(ctx, m, 0)
		if err != nil || hashed == revision {
			return d, err
		}
	}
	d, _, err := s.hashAt(ctx, m, revision)
	return d, err
}

func (s *survey) hashAt(ctx context.Context, m *surveyed, revision int64) (_ digest, hashed int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	got, err := pb.NewMaintenanceClient(m.conn).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
	if err != nil && ctx.Err() != nil {
		err = errors.New("its hash takes longer than --timeout")
	}
	return digest{got.GetHash(), got.GetCompactRevision()}, cmp.Or(got.GetHashRevision(), got.GetHeader().GetRevision()), err
}

func (s *survey) hashKeys(ctx context.Context, m *surveyed, revision int64) (digest, error) {
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	scan := keyscan.Scan{KV: pb.NewKVClient(m.conn), Revision: revision, Timeout: s.timeout}
	err := scan.Run(ctx, func(kv *mvccpb.KeyValue) error {
		_, err := fmt.Fprintf(sum, "%d %d %d %d %d %d %s%s", kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease,
			len(kv.Key), len(kv.Value), kv.Key, kv.Value)
		return err
	})
	return digest{hash: sum.Sum32()}, err
}
