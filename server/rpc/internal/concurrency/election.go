package concurrency

import (
	"bytes"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/internal/release"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/stages/wire"
)

var (
	errNotLeader     = errors.New("election: not leader")
	errNoLeader      = errors.New("election: no leader")
	errMissingLeader = errors.New(`"leader" field must be provided`)
)

// electionServer implements the Election service.
type electionServer struct {
	electionpb.UnimplementedElectionServer
	*queue
}

// NewElectionServer returns the Election service on top of store.
func NewElectionServer(store Store, logger *zap.Logger) electionpb.ElectionServer {
	return &electionServer{queue: &queue{store: store, logger: logger}}
}

// Campaign blocks until the caller's lease leads the named election.
func (s *electionServer) Campaign(
	ctx context.Context, r *electionpb.CampaignRequest,
) (*electionpb.CampaignResponse, error) {
	admitted, p, err := s.enqueue(ctx, r.Name, r.Lease, r.Value)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	if !p.created && !bytes.Equal(p.value, r.Value) {
		if _, err := s.proclaim(admitted, p.key, p.revision, p.lease, r.Value); err != nil {
			if ctx.Err() == nil { // as in etcd, a cancellation leaves the key to the earlier call that created it
				s.cleanUp(ctx, p, p.removal())
			}
			return nil, s.status(ctx, err)
		}
	}
	if err := s.lead(admitted, p); err != nil {
		// A lagging member keeps the key, as etcd does. Its deletion could commit after a retry has won.
		if r.Lease == 0 || ctx.Err() != nil || !lagging(err) {
			s.dequeue(ctx, p)
		}
		return nil, s.status(ctx, err)
	}
	return &electionpb.CampaignResponse{
		Header: p.header,
		Leader: &electionpb.LeaderKey{Name: r.Name, Key: p.key, Rev: p.revision, Lease: p.lease},
	}, nil
}

// lagging reports whether a read failed because the member could not reach a leader or catch up with it.
func lagging(err error) bool {
	return errors.Is(err, propose.ErrTimeout) || errors.Is(err, propose.ErrLeaderChanged)
}

// lead waits until the entry is first. A candidate whose key was deleted meanwhile gets errNotLeader. etcd omits that
// check and reports it as the leader.
func (s *electionServer) lead(ctx context.Context, p *entry) error {
	if p.first {
		return nil
	}
	if err := s.await(ctx, p); err != nil {
		return err
	}
	_, own, err := s.lookup(ctx, p)
	if err == nil && own == nil {
		err = errNotLeader
	}
	return err
}

// Proclaim updates the value of a leader or of a waiting candidate.
func (s *electionServer) Proclaim(
	ctx context.Context, r *electionpb.ProclaimRequest,
) (*electionpb.ProclaimResponse, error) {
	if r.Leader == nil {
		return nil, s.status(ctx, errMissingLeader)
	}
	lease, err := s.session(ctx, r.Leader.Lease)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	header, err := s.proclaim(ctx, r.Leader.Key, r.Leader.Rev, lease, r.Value)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &electionpb.ProclaimResponse{Header: header}, nil
}

func (s *electionServer) proclaim(
	ctx context.Context, key []byte, revision, lease int64, value []byte,
) (*pb.ResponseHeader, error) {
	r, err := s.store.Txn(ctx, &wire.TxnRequest{
		Compare: createdAt(key, revision),
		Success: []wire.RequestOp{{Put: &wire.PutRequest{Key: key, Value: value, Lease: lease}}},
	})
	if err == nil && !r.Succeeded {
		err = errNotLeader
	}
	return r.Header, err
}

// Leader returns the leader of an election.
func (s *electionServer) Leader(
	ctx context.Context, r *electionpb.LeaderRequest,
) (*electionpb.LeaderResponse, error) {
	got, err := s.store.Range(ctx, oldest(queuePrefix(r.Name)))
	if err == nil && len(got.Kvs) == 0 {
		err = errNoLeader
	}
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &electionpb.LeaderResponse{Header: got.Header, Kv: got.Kvs[0]}, nil
}

// Observe streams the current leader, its updates and its successors. As in etcd, a failed read or watch ends the
// stream without an error, and clients reopen it. The stream outlives the caller's token.
func (s *electionServer) Observe(
	r *electionpb.LeaderRequest, ss grpc.ServerStreamingServer[electionpb.LeaderResponse],
) error {
	o := &observation{s: s, prefix: queuePrefix(r.Name), stream: ss}
	ctx, err := s.store.Admit(ss.Context())
	if err == nil {
		_, err = s.store.Range(ss.Context(), oldest(o.prefix)) // rejects an outdated token
	}
	if err != nil {
		return s.status(ctx, ctx.Err())
	}
	for {
		header, kv, err := o.leader(ctx)
		if err == nil {
			err = o.follow(ctx, header, kv)
		}
		switch {
		case o.sendErr != nil:
			return o.sendErr
		case ctx.Err() != nil:
			return s.status(ctx, ctx.Err())
		case err != nil:
			return nil
		}
	}
}

// observation is one Observe stream.
type observation struct {
	s       *electionServer
	prefix  []byte
	stream  grpc.ServerStreamingServer[electionpb.LeaderResponse]
	sendErr error // result of the last Send
}

// leader returns the current leader, waiting for one if necessary.
func (o *observation) leader(ctx context.Context) (*pb.ResponseHeader, *mvccpb.KeyValue, error) {
	r, err := o.s.store.Range(ctx, oldest(o.prefix))
	if err != nil {
		return nil, nil, err
	}
	if len(r.Kvs) > 0 {
		return r.Header, r.Kvs[0], nil
	}
	w, err := o.s.store.Watch(ctx, watch.CreateRequest{
		Key: o.prefix, End: prefixEnd(o.prefix), Start: r.Header.Revision + 1, NoDelete: true,
	})
	if err != nil {
		return nil, nil, err
	}
	defer w.Close()
	header, events, err := w.Next(ctx)
	if err != nil {
		return nil, nil, err
	}
	// The response may contain later events. follow must resume from the revision of the first.
	header.Revision = events[0].Kv.ModRevision
	return header, events[0].Kv, nil
}

// follow sends a leader and its updates until its key is deleted.
func (o *observation) follow(ctx context.Context, header *pb.ResponseHeader, kv *mvccpb.KeyValue) error {
	if err := o.send(header, kv); err != nil {
		return err
	}
	w, err := o.s.store.Watch(ctx, watch.CreateRequest{Key: kv.Key, Start: header.Revision + 1})
	if err != nil {
		return err
	}
	defer w.Close()
	for {
		header, events, err := w.Next(ctx)
		if err != nil {
			return err
		}
		for _, ev := range events {
			if ev.Type == mvccpb.Event_DELETE {
				return nil
			}
			if err := o.send(header, ev.Kv); err != nil {
				return err
			}
		}
	}
}

func (o *observation) send(header *pb.ResponseHeader, kv *mvccpb.KeyValue) error {
	o.sendErr = o.stream.Send(&electionpb.LeaderResponse{Header: header, Kv: kv})
	return o.sendErr
}

// Resign deletes the key of a leader or candidate. A missing key is not an error.
func (s *electionServer) Resign(
	ctx context.Context, r *electionpb.ResignRequest,
) (*electionpb.ResignResponse, error) {
	if r.Leader == nil {
		return nil, s.status(ctx, errMissingLeader)
	}
	// Like the other calls, Resign creates a session, although it does not use the lease.
	if _, err := s.session(ctx, r.Leader.Lease); err != nil && !release.Refused(err) {
		return nil, s.status(ctx, err)
	}
	key, own := r.Leader.Key, createdAt(r.Leader.Key, r.Leader.Rev)
	del := &wire.TxnRequest{Compare: own, Success: []wire.RequestOp{{Delete: &wire.DeleteRangeRequest{Key: key}}}}
	header, err := s.store.Release(ctx, &wire.Request{Txn: del}, key, s.held(ctx, key, own))
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &electionpb.ResignResponse{Header: header}, nil
}
