package concurrency

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/internal/keyscan"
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
	p, err := s.acquire(ctx, claim{name: r.Name, lease: r.Lease, value: r.Value, lost: errNotLeader})
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &electionpb.CampaignResponse{
		Header: p.enqueued,
		Leader: &electionpb.LeaderKey{Name: r.Name, Key: p.key, Rev: p.revision, Lease: p.lease},
	}, nil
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
	put, err := s.store.Txn(ctx, &wire.TxnRequest{
		Compare: createdAt(r.Leader.Key, r.Leader.Rev),
		Success: []wire.RequestOp{{Put: &wire.PutRequest{Key: r.Leader.Key, Value: r.Value, Lease: lease}}},
	})
	if err == nil && !put.Succeeded {
		err = errNotLeader
	}
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &electionpb.ProclaimResponse{Header: put.Header}, nil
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

// Observe streams the current leader, its updates and its successors. The stream outlives the caller's token. As in
// etcd, it ends without an error if the first read fails. Any later failure is reported, because the client would
// otherwise go on trusting the last leader that it was sent.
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
		case errors.Is(err, ErrWatchCanceled), errors.Is(err, propose.ErrLeaderChanged): // read the leader again
		case err != nil:
			return s.status(ctx, err)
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
		Key: o.prefix, End: keyscan.End(o.prefix), Start: r.Header.Revision + 1, NoDelete: true,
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
	header, err := s.release(ctx, r.Leader.Key, &r.Leader.Rev)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return &electionpb.ResignResponse{Header: header}, nil
}
