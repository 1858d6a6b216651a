//go:build integration || long

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/internal/sleep"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

// longCall is a kind of call that can outlast a permission.
type longCall struct {
	name, method string
	grpcOnly     bool
	stalls       bool // the client reads no more than one response until the secrets are written
	waits        bool // for a lock that is released after the revocation, so any response is a secret
	request      func(r *reader) proto.Message
	response     proto.Message
}

func watchFrom(revision int64) proto.Message {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: []byte(guardedPrefix), RangeEnd: []byte(guardedEnd), StartRevision: revision, PrevKv: true,
	}}}
}

var longCalls = []longCall{
	{
		name: "watch", method: pb.Watch_Watch_FullMethodName, response: &pb.WatchResponse{},
		request: func(r *reader) proto.Message { return watchFrom(r.round.revision + 1) },
	},
	{
		name: "watch that is catching up", method: pb.Watch_Watch_FullMethodName, response: &pb.WatchResponse{},
		grpcOnly: true, stalls: true, request: func(*reader) proto.Message { return watchFrom(1) },
	},
	{
		name: "range stream", method: pb.KV_RangeStream_FullMethodName, response: &pb.RangeStreamResponse{},
		grpcOnly: true, stalls: true, request: func(*reader) proto.Message {
			return &pb.RangeRequest{Key: []byte(guardedPrefix), RangeEnd: []byte(guardedEnd), Serializable: true}
		},
	},
	{
		name: "Observe", method: electionpb.Election_Observe_FullMethodName, response: &electionpb.LeaderResponse{},
		request: func(*reader) proto.Message { return &electionpb.LeaderRequest{Name: []byte(observedElection)} },
	},
	{
		name: "Lock", method: lockpb.Lock_Lock_FullMethodName, response: &lockpb.LockResponse{}, waits: true,
		request: func(r *reader) proto.Message { return &lockpb.LockRequest{Name: []byte(r.lock), Lease: r.round.lease} },
	},
	{
		name: "Campaign", method: electionpb.Election_Campaign_FullMethodName, response: &electionpb.CampaignResponse{},
		waits: true, request: func(r *reader) proto.Message {
			return &electionpb.CampaignRequest{Name: []byte(r.lock), Lease: r.round.lease}
		},
	},
}

// reader makes one long call as one user, and makes it again after a failure.
type reader struct {
	round *revocationRound
	user  *account
	call  longCall
	route streamRoute
	lock  string // its own, if the call waits

	began atomic.Bool // it has had a response

	// Results, which are valid once run has returned.
	gotSecret, gotLast bool
	failure            error // the first
	refusal            error // what ended it
}

func (r *reader) String() string {
	return fmt.Sprintf("%s over %s (%s)", r.call.name, r.route.name, r.user.revocation.name)
}

var (
	denials        = regexp.MustCompile("permission denied|authentication failed")
	errEndedAtOnce = errors.New("the call ended without a response") // as a refused Observe does
)

// run returns when the reader has seen the round's last secret, or is refused for good.
func (r *reader) run(ctx context.Context) {
	for {
		err := r.attempt(ctx)
		if r.gotLast || ctx.Err() != nil {
			return
		}
		if r.failure == nil {
			r.failure = err
		}
		if err != nil && r.isFinal(err) {
			r.refusal = err
			return
		}
		sleep.For(ctx, 200*time.Millisecond)
	}
}

func (r *reader) isFinal(err error) bool {
	if denials.MatchString(err.Error()) {
		return true
	}
	select {
	case <-r.round.written:
		anonymous := r.user.name == "" && strings.Contains(err.Error(), "user name is empty")
		return anonymous || errors.Is(err, errEndedAtOnce) && r.user.revocation.run != nil
	default:
		return false
	}
}

func (r *reader) login(ctx context.Context) (token string, err error) {
	if r.user.name == "" {
		return "", nil
	}
	request, response := &pb.AuthenticateRequest{Name: r.user.name, Password: userPassword}, new(pb.AuthenticateResponse)
	receive, err := r.route.open(ctx, pb.Auth_Authenticate_FullMethodName, "", request)
	if err == nil {
		err = receive(response)
	}
	if err != nil && strings.Contains(err.Error(), "authentication is not enabled") {
		return "", nil
	}
	return response.Token, err
}

func (r *reader) attempt(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	token, err := r.login(ctx)
	if err != nil {
		return err
	}
	receive, err := r.route.open(ctx, r.call.method, token, r.call.request(r))
	for n := 0; err == nil && !r.gotLast; n++ {
		response := r.call.response.ProtoReflect().New().Interface()
		err = receive(response)
		switch {
		case err == nil:
			err = r.inspect(response)
		case errors.Is(err, io.EOF) && n > 0 && r.call.method == pb.KV_RangeStream_FullMethodName:
			return nil
		case n == 0 && (errors.Is(err, io.EOF) || strings.Contains(err.Error(), "websocket: close")):
			return errEndedAtOnce
		}
		if err == nil && r.call.stalls {
			select {
			case <-r.round.written:
			case <-ctx.Done():
			}
		}
	}
	return err
}

// inspect looks for the round's secrets anywhere in a response, and so in previous values too.
func (r *reader) inspect(response proto.Message) error {
	encoded, err := proto.Marshal(response)
	r.gotSecret = r.gotSecret || r.call.waits || bytes.Contains(encoded, []byte(r.round.secret))
	r.gotLast = r.call.waits || bytes.Contains(encoded, []byte(r.round.secret+lastSecret))
	watched, ok := response.(*pb.WatchResponse)
	if ok && watched.Canceled {
		return fmt.Errorf("the watcher was cancelled: %s", watched.CancelReason)
	}
	r.began.Store(true)
	return err
}
