package proxy

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/internal/sleep"
	"sluice/mailbox"
)

// renewalsMax is how many renewals of one client may be under way.
const renewalsMax = 4096

// silenceMin is how long renewals may go without any answer before they are sent on a new stream, and so to the next
// member: one that is frozen or cut off breaks no stream, and all clients would lose their leases with it. The cluster
// may only be slow: twice as long is borne as the last answer or the last silence took, up to silenceMax.
const silenceMin, silenceMax = 500 * time.Millisecond, 8 * time.Second

var errSilent = errors.New("proxy: no response to lease renewals")

// pulses renew leases for all clients over one stream to the cluster, or one for each token where authentication is
// enabled. Every renewal is forwarded, so each client gets its responses in order and none is stale.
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
	queued chan struct{} // capacity 1: waiting has grown

	clients int
	silence time.Duration // that is borne now
	heard   time.Time     // of the last answer, or since when one is waited for
	waiting []renewal     // without a response, oldest first
	sent    int           // how many of them were sent on the current stream
}

// renewal is a client's wish, with a place for the answer.
type renewal struct {
	by    *keeper
	lease int64
	place mailbox.Slot[*pb.LeaseKeepAliveResponse]
}

// keeper is the LeaseKeepAlive call of a client.
type keeper struct {
	answers *mailbox.Mailbox[*pb.LeaseKeepAliveResponse]
	open    int   // renewals that have no answer yet
	last    bool  // the client will ask for no more
	err     error // why the call ends once answers is drained
}

func newPulses(ctx context.Context, conn grpc.ClientConnInterface) *pulses {
	return &pulses{ctx: ctx, client: pb.NewLeaseClient(conn), known: make(map[string]*pulse)}
}

// keepAlive serves a LeaseKeepAlive call.
func (p *proxy) keepAlive(down grpc.ServerStream) error {
	ctx, end := context.WithCancelCause(down.Context())
	defer end(nil)
	defer context.AfterFunc(p.ctx, func() { end(errStopping) })()
	limits := mailbox.Config{Name: "keepalive", Capacity: renewalsMax}
	k := &keeper{answers: mailbox.New[*pb.LeaseKeepAliveResponse](limits)}
	beat := p.pulses.enter(down.Context())
	defer p.pulses.leave(beat)
	defer p.pulses.abandon(k)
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
			if errors.Is(err, mailbox.ErrClosed) {
				return // the handler sends the remaining responses first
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
			return p.pulses.result(k)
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
	in, _ := metadata.FromIncomingContext(call)
	md, name := sharedMetadata(in)
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.known[name]
	if b == nil {
		b = &pulse{name: name, silence: silenceMin, queued: make(chan struct{}, 1)}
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
	defer p.mu.Unlock()
	if k.err != nil {
		place.Cancel()
		return mailbox.ErrClosed
	}
	k.open++
	if len(b.waiting) == 0 {
		b.heard = time.Now()
	}
	b.waiting = append(b.waiting, renewal{k, lease, place})
	select {
	case b.queued <- struct{}{}:
	default:
	}
	return nil
}

// abandon notes that the call of k has ended, so that its renewals are not sent again.
func (p *pulses) abandon(k *keeper) {
	p.mu.Lock()
	defer p.mu.Unlock()
	k.fail(context.Canceled)
}

// result returns the error with which the call of k ends, if any.
func (p *pulses) result(k *keeper) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return k.err
}

// fail ends the call of k with err, after the responses that it already has.
func (k *keeper) fail(err error) {
	if k.err == nil {
		k.err = err
		k.answers.Close()
	}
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

// run keeps the stream of b until its last client has gone.
func (p *pulses) run(b *pulse) {
	for {
		select {
		case <-b.queued:
		case <-b.ctx.Done():
			return
		}
		for again := true; again && b.ctx.Err() == nil; {
			again = p.afterFailure(b, p.exchange(b))
		}
	}
}

// exchange sends renewals until the stream breaks or is errSilent.
func (p *pulses) exchange(b *pulse) error {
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
		for {
			for _, id := range p.unsent(b) {
				if up.Send(&pb.LeaseKeepAliveRequest{ID: id}) != nil {
					return // Recv knows why
				}
			}
			select {
			case <-b.queued:
			case <-ctx.Done():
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
		if err := p.answer(b, r); err != nil {
			return err
		}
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
		if !sleep.For(ctx, min(left, silenceMin)) {
			return ctx.Err()
		}
	}
}

// unsent returns the leases to send next.
func (p *pulses) unsent(b *pulse) (leases []int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range b.waiting[b.sent:] {
		leases = append(leases, w.lease)
	}
	b.sent = len(b.waiting)
	return leases
}

// answer gives r to the oldest renewal: a member responds in order.
func (p *pulses) answer(b *pulse, r *pb.LeaseKeepAliveResponse) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b.sent == 0 || b.waiting[0].lease != r.ID {
		return ended(codes.Unavailable, "unexpected response for lease %x", r.ID)
	}
	w := b.waiting[0]
	b.waiting[0] = renewal{}
	b.waiting, b.sent = b.waiting[1:], b.sent-1
	_ = w.place.Put(r) // fails only if the call has ended
	w.by.open--
	w.by.closeIfDone()
	b.heard, b.silence = time.Now(), min(max(silenceMin, 2*time.Since(b.heard)), silenceMax)
	return nil
}

// afterFailure ends the calls that the failure of the stream concerns; their clients ask again. It reports whether
// renewals remain for a new stream.
func (p *pulses) afterFailure(b *pulse, err error) (again bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case errors.Is(err, errSilent):
		b.silence = min(2*b.silence, silenceMax)
	case status.Code(err) == codes.PermissionDenied && b.sent > 0: // concerns only the oldest renewal
		b.waiting[0].by.fail(err)
	default:
		for _, w := range b.waiting {
			w.by.fail(err)
		}
	}
	b.sent = 0
	b.waiting = slices.DeleteFunc(b.waiting, func(w renewal) bool {
		if w.by.err != nil {
			w.place.Cancel()
		}
		return w.by.err != nil
	})
	return len(b.waiting) > 0
}
