package proxy

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"sluice/mailbox"
)

// renewalsMax is how many renewals of one client may be under way, and how many of all may wait to be sent.
const renewalsMax = 4096

// silenceMin is how long renewals may go without any answer before they are sent on a new stream, and so to the next
// member: one that is frozen or cut off breaks no stream, and all clients would lose their leases with it. The cluster
// may only be slow: twice as long is borne as the last answer or the last silence took, up to silenceMax.
const silenceMin, silenceMax = 500 * time.Millisecond, 8 * time.Second

var errSilent = errors.New("proxy: no response to lease renewals")

// pulses renew leases for all clients over one stream to the cluster, or one for each token where authentication is
// enabled. Renewals of a lease that are wanted while one is under way share its answer: a client counts the TTL from
// the answer, so it is as right for one who has asked late as for the first.
type pulses struct {
	// Fixed.
	ctx    context.Context // of the streams
	client pb.LeaseClient

	running sync.WaitGroup // streams

	mu    sync.Mutex        // guards what follows, the pulses and the keepers; nobody waits under it
	known map[string]*pulse // by what the cluster must know of the client
}

// pulse is a stream to the cluster.
type pulse struct {
	name   string
	ctx    context.Context // ends with the last client
	cancel context.CancelFunc
	leases *mailbox.Mailbox[int64] // to renew

	clients int
	silence time.Duration       // that is borne now
	heard   time.Time           // of the last answer, or since when one is waited for
	waiting map[int64][]renewal // by lease
}

// renewal is a client's wish, with a place for the answer.
type renewal struct {
	by    *keeper
	place mailbox.Slot[*pb.LeaseKeepAliveResponse]
}

// keeper is the LeaseKeepAlive call of a client.
type keeper struct {
	end     context.CancelCauseFunc
	answers *mailbox.Mailbox[*pb.LeaseKeepAliveResponse]
	open    int  // renewals that have no answer yet
	last    bool // the client will ask for no more
}

func newPulses(ctx context.Context, conn *grpc.ClientConn) *pulses {
	return &pulses{ctx: ctx, client: pb.NewLeaseClient(conn), known: make(map[string]*pulse)}
}

// keepAlive serves a LeaseKeepAlive call.
func (p *proxy) keepAlive(down grpc.ServerStream) error {
	ctx, end := context.WithCancelCause(down.Context())
	defer end(nil)
	defer context.AfterFunc(p.ctx, func() { end(errStopping) })()
	limits := mailbox.Config{Name: "keepalive", Capacity: renewalsMax}
	k := &keeper{end: end, answers: mailbox.New[*pb.LeaseKeepAliveResponse](limits)}
	beat := p.pulses.enter(down.Context())
	defer p.pulses.leave(beat)
	go func() { // until the handler returns, at the latest
		for {
			r := new(pb.LeaseKeepAliveRequest)
			err := down.RecvMsg(r)
			if errors.Is(err, io.EOF) {
				p.pulses.finish(k)
				return
			}
			if err == nil {
				err = p.pulses.renew(ctx, beat, k, r.ID)
			}
			if err != nil {
				end(err)
				return
			}
		}
	}()
	in := k.answers.Receiver()
	for {
		batch, err := in.Receive(ctx, nil)
		switch {
		case errors.Is(err, mailbox.ErrClosed):
			return nil
		case err != nil:
			return context.Cause(ctx)
		}
		for _, r := range batch {
			if err := down.SendMsg(r); err != nil {
				return err
			}
		}
	}
}

// enter finds or begins the stream for a client's call.
func (p *pulses) enter(call context.Context) *pulse {
	md, name := metadata.MD{}, ""
	in, _ := metadata.FromIncomingContext(call)
	for _, key := range []string{
		rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger, rpctypes.MetadataRequireLeaderKey,
	} {
		for _, value := range in.Get(key) {
			md.Append(key, value)
			name += key + "=" + value + "\n"
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.known[name]
	if b == nil {
		b = &pulse{
			name: name, silence: silenceMin, waiting: make(map[int64][]renewal),
			leases: mailbox.New[int64](mailbox.Config{Name: "renewals", Capacity: renewalsMax}),
		}
		b.ctx, b.cancel = context.WithCancel(metadata.NewOutgoingContext(p.ctx, md))
		p.known[name] = b
		p.running.Go(func() { p.run(b) })
	}
	b.clients++
	return b
}

func (p *pulses) leave(b *pulse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b.clients--; b.clients == 0 {
		b.cancel()
		delete(p.known, b.name)
	}
}

// renew asks for a renewal. It waits while too many are under way.
func (p *pulses) renew(ctx context.Context, b *pulse, k *keeper, lease int64) error {
	place, err := k.answers.Sender(mailbox.Wait).Reserve(ctx)
	if err != nil {
		return err
	}
	p.mu.Lock()
	k.open++
	if len(b.waiting) == 0 {
		b.heard = time.Now()
	}
	first := len(b.waiting[lease]) == 0
	b.waiting[lease] = append(b.waiting[lease], renewal{k, place})
	p.mu.Unlock()
	if !first {
		return nil
	}
	if b.leases.Sender(mailbox.Wait).Send(b.ctx, lease) != nil { // others may wait for it, whatever becomes of k
		return errStopping
	}
	return nil
}

// finish notes that k asks for no more. Its call ends with the last answer.
func (p *pulses) finish(k *keeper) {
	p.mu.Lock()
	defer p.mu.Unlock()
	k.last = true
	k.closeIfDone()
}

func (k *keeper) closeIfDone() {
	if k.last && k.open == 0 {
		k.answers.Close()
	}
}

// run keeps the stream of b until its last client has gone. When it breaks, so do the calls of those who wait for a
// renewal: they ask again.
func (p *pulses) run(b *pulse) {
	in := b.leases.Receiver()
	for b.ctx.Err() == nil {
		leases, err := in.Receive(b.ctx, nil)
		if err != nil {
			return
		}
		err = p.exchange(b, leases)
		for errors.Is(err, errSilent) {
			err = p.exchange(b, p.unanswered(b))
		}
		p.fail(b, err)
	}
}

// exchange renews leases, and what comes after them, until the stream breaks or is errSilent.
func (p *pulses) exchange(b *pulse, leases []int64) error {
	ctx, cancel := context.WithCancelCause(b.ctx)
	defer cancel(nil)
	up, err := p.client.LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel(nil)
	sending.Go(func() { cancel(p.awaitSilence(ctx, b)) })
	sending.Go(func() {
		in := b.leases.Receiver()
		for {
			for _, id := range leases {
				if up.Send(&pb.LeaseKeepAliveRequest{ID: id}) != nil {
					return // Recv knows why
				}
			}
			var err error
			if leases, err = in.Receive(ctx, leases[:0]); err != nil {
				return
			}
		}
	})
	for {
		r, err := up.Recv()
		if err != nil && errors.Is(context.Cause(ctx), errSilent) {
			return errSilent
		}
		if err != nil {
			return err
		}
		p.answer(b, r)
	}
}

// awaitSilence returns errSilent when renewals have waited for too long on a stream that begins now, unless ctx ends.
func (p *pulses) awaitSilence(ctx context.Context, b *pulse) error {
	for began := time.Now(); ; {
		p.mu.Lock()
		left := silenceMin
		if len(b.waiting) > 0 {
			left = b.silence - min(time.Since(began), time.Since(b.heard))
		}
		p.mu.Unlock()
		if left <= 0 {
			return errSilent
		}
		select {
		case <-time.After(min(left, silenceMin)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unanswered returns the leases to send again after a silence.
func (p *pulses) unanswered(b *pulse) []int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	b.silence = min(2*b.silence, silenceMax)
	return slices.Collect(maps.Keys(b.waiting))
}

// answer gives r to all who wait for the lease.
func (p *pulses) answer(b *pulse, r *pb.LeaseKeepAliveResponse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range b.waiting[r.ID] {
		_ = w.place.Put(r) // fails only if the call has ended
		w.by.open--
		w.by.closeIfDone()
	}
	delete(b.waiting, r.ID)
	b.heard, b.silence = time.Now(), min(max(silenceMin, 2*time.Since(b.heard)), silenceMax)
}

// fail ends the calls of all who wait.
func (p *pulses) fail(b *pulse, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, list := range b.waiting {
		for _, w := range list {
			w.by.end(err)
		}
	}
	clear(b.waiting)
}
