package proxy

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"sluice/mailbox"
	"sluice/tests/testkit/bubble"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"sluice/tests/testkit/wait"
)

func openKeepAlive(t *testing.T, address string) pb.Lease_LeaseKeepAliveClient {
	t.Helper()
	s, err := pb.NewLeaseClient(dial(t, address)).LeaseKeepAlive(patient(t))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Each wish of each client has its answer, though all go to the cluster over one stream. The end of a client's wishes ends
// its call, after the last answer.
func TestKeepAlive(t *testing.T) {
	p, address := startProxy(t, startMember(t), nil)
	c := connect(t, address)
	lease, err := c.Grant(patient(t), 100)
	if err != nil {
		t.Fatal(err)
	}
	calls := []pb.Lease_LeaseKeepAliveClient{openKeepAlive(t, address), openKeepAlive(t, address)}
	const wishes = 50
	for range wishes {
		for _, s := range calls {
			if err := s.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, s := range calls {
		if err := s.Send(&pb.LeaseKeepAliveRequest{ID: 1}); err != nil {
			t.Fatal(err)
		}
		if err := s.CloseSend(); err != nil {
			t.Fatal(err)
		}
		renewed, unknown := 0, 0
		for {
			r, err := s.Recv()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case r.ID == int64(lease.ID) && r.TTL == 100:
				renewed++
			case r.ID == 1 && r.TTL == 0:
				unknown++
			default:
				t.Errorf("answer %v", r)
			}
		}
		if renewed != wishes || unknown != 1 {
			t.Errorf("%d renewals and %d unknown leases, want %d and 1", renewed, unknown, wishes)
		}
	}
	p.pulses.mu.Lock()
	defer p.pulses.mu.Unlock()
	if n := len(p.pulses.known); n > 1 {
		t.Errorf("%d streams to the cluster", n)
	}
}

// A client whose renewal is lost is told, and a new call works at once.
func TestKeepAliveAfterLoss(t *testing.T) {
	member := startMember(t)
	upstream := startRelay(t, member)
	_, address := startProxy(t, upstream.address, nil)
	lease, err := connect(t, member).Grant(patient(t), 100)
	if err != nil {
		t.Fatal(err)
	}
	answered := 0
	for range 20 {
		s := openKeepAlive(t, address)
		if err := s.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}); err != nil {
			t.Fatal(err)
		}
		if r, err := s.Recv(); err == nil && r.TTL == 100 {
			answered++
		}
		upstream.cut()
	}
	if answered == 0 {
		t.Error("no renewal was answered")
	}
}

// frozenLeases are members of which the first few answer no renewal.
type frozenLeases struct {
	pb.LeaseClient
	frozen int
}

func (c *frozenLeases) LeaseKeepAlive(
	ctx context.Context, _ ...grpc.CallOption,
) (pb.Lease_LeaseKeepAliveClient, error) {
	c.frozen--
	return &frozenStream{ctx: ctx, frozen: c.frozen >= 0, ids: make(chan int64, 1)}, nil
}

type frozenStream struct {
	grpc.ClientStream
	ctx    context.Context
	frozen bool
	ids    chan int64
}

func (s *frozenStream) Send(r *pb.LeaseKeepAliveRequest) error {
	if !s.frozen {
		s.ids <- r.ID
	}
	return nil
}

func (s *frozenStream) Recv() (*pb.LeaseKeepAliveResponse, error) {
	select {
	case id := <-s.ids:
		return &pb.LeaseKeepAliveResponse{ID: id}, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

// Renewals leave a member that is silent, and stay with one that is only not asked.
func TestKeepAliveLeavesSilentMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, members := t.Context(), &frozenLeases{frozen: 2}
		p := &pulses{ctx: ctx, client: members, known: map[string]*pulse{}}
		b, k := p.enter(ctx), &keeper{answers: mailbox.New[*pb.LeaseKeepAliveResponse](mailbox.Config{})}
		for _, want := range []time.Duration{3 * silenceMin, 0} {
			began := time.Now()
			if err := p.renew(ctx, b, k, 7); err != nil {
				t.Fatal(err)
			}
			if r, err := k.answers.Receiver().Receive(ctx, nil); err != nil || time.Since(began) != want {
				t.Errorf("%v, %v after %v, want %v", r, err, time.Since(began), want)
			}
			wait.Advance(time.Minute)
		}
		p.leave(b)
		p.running.Wait()
		if members.frozen != -1 {
			t.Errorf("%d streams to members that answer", -members.frozen)
		}
	})
}
