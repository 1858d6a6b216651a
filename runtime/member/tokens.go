package member

import (
	"context"
	"errors"
	"time"

	"sluice/runtime/peercall"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer"
)

const (
	// callTokenAlive takes a simple token. The response is empty unless the token is valid on that member.
	callTokenAlive = "token-alive"
	// tokenAliveTimeout bounds the wait for a frozen peer.
	tokenAliveTimeout = 2 * time.Second
)

// ConfirmToken makes a doubtful simple token valid if it is still valid on a connected peer, or if such a peer cannot
// tell because it runs etcd or an older release. For any other token, it returns at once.
func (m *Member) ConfirmToken(ctx context.Context, token string) {
	tokens, ok := m.Tokens().(*auth.SimpleTokens)
	if !ok {
		return
	}
	if _, doubtful := tokens.State(token); !doubtful {
		return
	}
	ctx, confirmed := context.WithCancel(ctx)
	defer confirmed()
	others := peercall.Others(m.net.Members().List(), m.boot.MemberID)
	peercall.FanOut(ctx, others, tokenAliveTimeout, func(ctx context.Context, other members.Member) error {
		if m.net.ActiveSince(other.ID).IsZero() {
			return nil
		}
		alive, err := m.net.Call(ctx, other.ID, callTokenAlive, []byte(token))
		if len(alive) > 0 || errors.Is(err, peer.ErrNotSluice) || errors.Is(err, peer.ErrNoHandler) {
			tokens.Confirm(token)
			confirmed()
		}
		return err
	})
}

func (m *Member) serveTokenAlive(token []byte) ([]byte, error) {
	if tokens, ok := m.Tokens().(*auth.SimpleTokens); ok {
		if valid, _ := tokens.State(string(token)); valid {
			return []byte{1}, nil
		}
	}
	return nil, nil
}
