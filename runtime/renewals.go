package runtime

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"sluice/stages/expire"
	"sluice/stages/propose"
)

// leaderPoll is how long is waited, at most, before the leader is asked again.
const leaderPoll = 50 * time.Millisecond

// Renew has the leader renew a lease, and returns its TTL in seconds. expire.ErrNotFound: there is no such lease.
// propose.ErrNoLeader, propose.ErrTimeout: no leader was known, or none answered, for the request timeout.
//
// Rule: contract/client-api.md section 8.3.
func (m *Member) Renew(ctx context.Context, id int64) (ttl int64, err error) {
	if m.Leader() == m.boot.local { // the ordinary case needs no limit, which costs as much as a renewal
		if ttl, err = m.RenewHere(ctx, id); !errors.Is(err, expire.ErrNotPrimary) {
			return ttl, err
		}
	}
	err = m.onLeader(ctx, func() (err error) {
		ttl, err = m.RenewHere(ctx, id)
		return err
	}, func(ctx context.Context, urls []string) (err error) {
		ttl, err = m.cfg.Neighbours.Renew(ctx, urls, id)
		return err
	})
	return ttl, err
}

// callRenew is the question of RenewBurst to a leader that is Sluice: lease ids, eight bytes each. The answer has TTLs
// in the same form.
const callRenew = "renew"

// RenewBurst has the leader renew leases from the front of ids in one step, and returns their TTLs in seconds. One at a
// time, a client of a follower could renew no more than one lease per round trip to the leader.
//
// It ends before the first that takes more than that, and has none when the leader is etcd or does not answer: Renew
// is for those, and tells why.
func (m *Member) RenewBurst(ctx context.Context, ids []int64) (ttls []int64) {
	changed, leader := m.replicate.Changed(), m.Leader()
	if leader == m.boot.local {
		ttls, _ = m.expire.RenewBurst(ctx, ids)
		return ttls
	}
	if m.net.outer == nil || !m.net.outer.Sluice(leader) {
		return nil
	}
	limit, cancel := context.WithTimeout(ctx, m.cfg.Election)
	defer cancel()
	err := whileLeading(limit, changed, func(ctx context.Context) error {
		answer, err := m.net.outer.Call(ctx, leader, callRenew, encodeNumbers(ids))
		if err == nil {
			ttls, err = decodeNumbers(answer)
		}
		return err
	})
	if err != nil || len(ttls) > len(ids) {
		return nil
	}
	return ttls
}

// answerRenew is the leader's side of callRenew.
func (m *Member) answerRenew(question []byte) ([]byte, error) {
	ids, err := decodeNumbers(question)
	if err != nil {
		return nil, err
	}
	limit, cancel := context.WithTimeout(context.Background(), m.cfg.Election) // as long as the asker waits
	defer cancel()
	ttls, err := m.expire.RenewBurst(limit, ids)
	return encodeNumbers(ttls), err
}

func encodeNumbers(numbers []int64) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, numbers) // fails for other types only
	return b
}

func decodeNumbers(b []byte) ([]int64, error) {
	if len(b)%8 != 0 {
		return nil, fmt.Errorf("%d bytes are no list of numbers", len(b))
	}
	numbers := make([]int64, len(b)/8)
	_, err := binary.Decode(b, binary.BigEndian, numbers)
	return numbers, err
}

// whileLeading makes a call to the leader, and gives it up once changed is closed. A leader that is frozen or cut off
// neither answers nor refuses, and a short lease runs out at its successor well within the request timeout.
func whileLeading(ctx context.Context, changed <-chan struct{}, call func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return call(ctx)
}

// TimeToLive has the leader tell the granted and the remaining seconds of a lease. Errors as Renew.
func (m *Member) TimeToLive(ctx context.Context, id int64) (granted, remaining int64, err error) {
	err = m.onLeader(ctx, func() (err error) {
		granted, remaining, err = m.TimeToLiveHere(ctx, id)
		return err
	}, func(ctx context.Context, urls []string) (err error) {
		granted, remaining, err = m.cfg.Neighbours.TimeToLive(ctx, urls, id)
		return err
	})
	return granted, remaining, err
}

// RenewHere is Renew for those who ask this member as the leader: expire.ErrNotPrimary when it is not.
func (m *Member) RenewHere(ctx context.Context, id int64) (ttl int64, err error) {
	return m.expire.Renew(ctx, id)
}

// TimeToLiveHere is TimeToLive for those who ask this member as the leader: expire.ErrNotPrimary when it is not.
func (m *Member) TimeToLiveHere(ctx context.Context, id int64) (granted, remaining int64, err error) {
	return m.expire.TimeToLive(ctx, id)
}

// onLeader has the leader do something: here if it is this member, which may take as long as ctx allows, there
// otherwise. While there is no leader, or it does not answer, it is tried again, for the request timeout at most. A
// leader that has just been elected, and does not know that yet, counts as one that does not answer.
func (m *Member) onLeader(
	ctx context.Context, here func() error, there func(ctx context.Context, urls []string) error,
) error {
	limit, cancel := context.WithTimeoutCause(ctx, m.cfg.requestTimeout(), propose.ErrTimeout)
	defer cancel()
	for {
		changed := m.replicate.Changed()
		err := expire.ErrNotPrimary
		switch leader := m.Leader(); {
		case leader == m.boot.local:
			err = here()
		case leader != 0:
			if x, ok := m.net.members().Get(leader); ok {
				err = whileLeading(limit, changed, func(ctx context.Context) error { return there(ctx, x.PeerURLs) })
			}
			if err != nil && !errors.Is(err, expire.ErrNotFound) {
				err = expire.ErrNotPrimary // whatever it is: it was not the leader's answer
			}
		}
		if !errors.Is(err, expire.ErrNotPrimary) {
			return err
		}
		again := time.NewTimer(leaderPoll)
		select {
		case <-again.C:
		case <-changed:
		case <-m.stopping:
			err = propose.ErrStopped
		case <-limit.Done():
			if err = context.Cause(limit); ctx.Err() == nil {
				err = m.unanswered()
			}
		}
		again.Stop()
		if !errors.Is(err, expire.ErrNotPrimary) {
			return err
		}
	}
}

// unanswered says why nothing has come for the request timeout.
func (m *Member) unanswered() error {
	switch m.Leader() {
	case 0:
		return propose.ErrNoLeader
	case m.boot.local:
		return expire.ErrNotPrimary // it cannot confirm its leadership
	}
	return propose.ErrTimeout
}
