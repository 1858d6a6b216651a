package builtin

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// renewer sends renewals on a lasting stream, as real clients do. It lends that stream to one request at a time.
type renewer struct {
	open   func() (renewals, error)
	stream chan renewals // the zero value stands for a stream that has failed
}

type renewals struct {
	pb.Lease_LeaseKeepAliveClient
	end context.CancelFunc
}

// startRenewers prepares the streams, each of which is opened at its first renewal.
func (p *replay) startRenewers(ctx context.Context) {
	const streamsMax = 64
	for i := range min(p.spec.Clients, streamsMax) {
		conn := p.session.Conns[i%len(p.session.Conns)].ActiveConnection()
		r := renewer{stream: make(chan renewals, 1), open: func() (s renewals, err error) {
			streaming, end := context.WithCancel(ctx)
			s.end = end
			s.Lease_LeaseKeepAliveClient, err = pb.NewLeaseClient(conn).LeaseKeepAlive(streaming)
			return s, err
		}}
		r.stream <- renewals{}
		p.renewers = append(p.renewers, r)
	}
}

func (r renewer) renew(ctx context.Context, id clientv3.LeaseID) (err error) {
	var s renewals
	select {
	case s = <-r.stream:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() {
		if err != nil {
			s.end()
			s = renewals{}
		}
		r.stream <- s
	}()
	if s.end == nil {
		s, err = r.open()
		if err != nil {
			return err
		}
	}
	defer context.AfterFunc(ctx, s.end)()
	_ = s.Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}) // Recv has its error
	_, err = s.Recv()
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("renew a lease: %w", ctx.Err())
	}
	return err
}
