package reconfig

import (
	"errors"

	"sluice/stages/apply/members"
)

// ForceKey is the gRPC metadata key with which a client overrides Policy.Guard.
const ForceKey = "sluice-force"

// The refusals of this package. It also returns those of package members. Members identify a refusal by its text, and
// clients do so with the first two, which are etcd's.
var (
	ErrNotEnoughStarted = errors.New("etcdserver: re-configuration failed due to not enough started members")
	ErrUnhealthy        = errors.New("etcdserver: unhealthy cluster")
	ErrGuarded          = errors.New("etcdserver: adding this voter would lose quorum until it starts: " +
		"add it as a learner and promote it, or send the gRPC metadata key " + ForceKey)
	// ErrAskLeader refuses to forward a promotion to a leader that would not check it. The caller asks over HTTP instead.
	ErrAskLeader = errors.New("etcdserver: only the leader can check a promotion")

	errMalformed = errors.New("etcdserver: malformed membership change")
)

// Recognize returns the refusal that has the text of err, or err itself. A leader's refusal reaches a follower as text.
func Recognize(err error) error {
	for _, known := range []error{
		ErrNotEnoughStarted, ErrUnhealthy, ErrGuarded, ErrAskLeader, members.ErrIDNotFound, members.ErrNotLearner,
		members.ErrLearnerNotReady, members.ErrPeerURLExists, members.ErrTooManyLearners,
	} {
		if err != nil && err.Error() == known.Error() {
			return known
		}
	}
	return err
}
