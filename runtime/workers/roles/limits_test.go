package roles

import (
	"errors"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

// noRecords is an empty database that discards writes.
type noRecords struct{}

func (noRecords) Get(backend.Bucket, []byte) []byte                           { return nil }
func (noRecords) Scan(backend.Bucket, []byte, []byte, func(k, v []byte) bool) {}
func (noRecords) Put(backend.Bucket, []byte, []byte)                          {}
func (noRecords) Delete(backend.Bucket, []byte)                               {}

// onePeer is the Board of a member with a limit of one learner.
type onePeer struct {
	Board
	status announce.Status
}

func (*onePeer) Local() announce.Status                { return announce.Status{LearnersMax: 1} }
func (b *onePeer) Peer(uint64) (announce.Status, bool) { return b.status, true }

func TestPeerUnderRepairKeepsItsLastLearnerLimit(t *testing.T) {
	set, err := members.Load(noRecords{}, noRecords{}, 1, 1)
	if err == nil {
		err = set.Apply(members.Add(members.Member{ID: 2, PeerURLs: []string{"http://127.0.0.1:2"}}))
	}
	if err != nil {
		t.Fatal(err)
	}
	learner := members.Member{ID: 3, PeerURLs: []string{"http://127.0.0.1:3"}, IsLearner: true}
	for limit, want := range map[int]error{0: members.ErrTooManyLearners, 1: nil} {
		board := &onePeer{}
		c := &Controller{env: worker.Env{Log: zap.NewNop()}, cfg: Config{
			Board: board, Mismatch: prometheus.NewGauge(prometheus.GaugeOpts{Name: "mismatch"}),
			Membership: func() (*members.Table, uint64) { return set.Table(), 1 },
		}}
		for _, board.status = range []announce.Status{{LearnersMax: limit}, {Repairing: true, Fenced: true}} {
			c.compareLimits()
			err := c.CheckLimit(set.Table(), learner)
			if !errors.Is(err, want) {
				t.Errorf("peer's limit %d, repairing %t: got %v, want %v", limit, board.status.Repairing, err, want)
			}
		}
	}
}
