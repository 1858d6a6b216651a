package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/mailbox"
	"sluice/server/internal/clientconn"
	"sluice/stages/apply/auth"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/tracing"
)

// interruptible is what a transport's streams may offer beside RecvMsg: Interrupt ends it with an error, and not the
// call. Any goroutine.
type interruptible interface{ Interrupt() }

// serveWatch is one Watch stream. It receives, or has another goroutine do so where it could not be interrupted;
// sendWatches sends. The end of the client's requests does not end the stream: events go on until its context ends.
func (s *Server) serveWatch(ss grpc.ServerStream) error {
	counted := ss.(*countedStream)
	w := &watchStream{s: s, ss: counted.ServerStream, conn: counted.conn, meters: counted.method.meters}
	w.held, _ = w.ss.(heldStream)
	w.ctx, w.cancel = context.WithCancelCause(ss.Context())
	w.st = s.m.OpenWatch(watch.StreamConfig{Outlet: s.outlet, Sender: w, Group: clientconn.FromContext(w.ctx).ID()})
	if s.cfg.RecheckWatches {
		w.guard = &watchGuard{watchers: make(map[int64]*watchGrant)}
		defer s.guardWatch(w)()
	}
	if i, ok := w.ss.(interruptible); ok {
		defer context.AfterFunc(w.ctx, i.Interrupt)()
		defer context.AfterFunc(s.watching(w.st), func() { w.cancel(watch.ErrStopped) })()
		w.receive(ss)
	} else {
		go w.receive(ss)
	}
	var err error
	select {
	case <-w.ctx.Done():
		err = w.ctx.Err()
	case <-w.st.Stopped():
		err = watch.ErrStopped
	}
	w.cancel(err)
	// The receiver may wait for a message until this handler has returned, and a sender for room: they are not
	// waited for. They use the stream only in ways that a closed one ignores.
	w.st.Close()
	return s.watchStatus(ss.Context(), w.ctx, err)
}

// receive carries the client's requests to the stage until there are no more. An error ends the stream.
func (w *watchStream) receive(ss grpc.ServerStream) {
	if err := w.s.receiveWatch(w.ctx, ss, w); err != nil {
		w.cancel(err)
	}
}

// watching returns a context that ends with the watch stage, whose stream st is.
func (s *Server) watching(st *watch.Stream) context.Context {
	s.watchOnce.Do(func() {
		ctx, cancel := context.WithCancel(context.Background())
		s.watchEnd = ctx
		go func() { <-st.Stopped(); cancel() }()
	})
	return s.watchEnd
}

// watchStatus is how a watch stream ends.
//
// Rule: contract/client-api.md section 7.1.
func (s *Server) watchStatus(outer, inner context.Context, err error) error {
	cause := context.Cause(inner)
	switch {
	case context.Cause(outer) == rpctypes.ErrGRPCNoLeader:
		return rpctypes.ErrGRPCNoLeader
	case outer.Err() != nil:
		return rpctypes.ErrGRPCWatchCanceled
	case errors.Is(err, watch.ErrStopped), errors.Is(err, mailbox.ErrClosed), errors.Is(cause, mailbox.ErrClosed):
		return propose.ErrStopped
	case cause != nil && !errors.Is(cause, context.Canceled):
		return cause
	}
	return err
}

// receiveWatch is receive with what went wrong.
func (s *Server) receiveWatch(ctx context.Context, ss grpc.ServerStream, w *watchStream) error {
	c := &call{kind: callWatch}
	defer c.reset()
	for {
		if err := ss.RecvMsg(c); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			if code := status.Code(err); code != codes.Canceled && code != codes.DeadlineExceeded {
				s.streamFailed("receive", "watch")
			}
			return err
		}
		if err := s.watchTold(ctx, ss, w, c); err != nil {
			return err
		}
		c.free() // the next one may be long in coming
	}
}

// watchTold gives a request of the client to the stage. The trip of a watcher ends there, as etcd's span of it does.
func (s *Server) watchTold(ctx context.Context, ss grpc.ServerStream, w *watchStream, c *call) error {
	if s.cfg.Tracer == nil || c.watch.kind != watchCreate {
		return s.requestWatch(ctx, w, &c.watch)
	}
	c.trip = tracing.Trip{Asker: c}
	s.depart(ctx, ss.(*countedStream).method, &c.trip)
	err := s.requestWatch(ctx, w, &c.watch)
	s.arrive(ctx, &c.trip, err, c.bytes)
	return err
}

func (s *Server) requestWatch(ctx context.Context, w *watchStream, r *watchRequest) error {
	switch r.kind {
	case watchCreate:
		req := r.create
		// The stage keeps them, and the request's bytes are freed with the next message.
		req.Key, req.End = bytes.Clone(req.Key), bytes.Clone(req.End)
		var user string
		if req.Start >= 0 {
			var err error
			if user, req.Refuse, err = s.refusesWatch(ctx, &req); err != nil {
				return err
			}
		}
		if w.guard != nil {
			w.guard.expect(&watchGrant{user: user, key: req.Key, end: req.End})
		}
		return w.st.Create(ctx, req)
	case watchCancel:
		return w.st.Cancel(ctx, r.cancel)
	case watchProgress:
		return w.st.Progress(ctx)
	}
	return nil
}

// refusesWatch returns the caller's user name, and the cancel reason if the create is not permitted. Without
// RecheckWatches, this is the only check of a watcher's permission.
//
// Rule: contract/client-api.md sections 7.2 and 7.5.
func (s *Server) refusesWatch(ctx context.Context, req *watch.CreateRequest) (user, reason string, err error) {
	user, err = s.mayWatch(ctx, req)
	if err == nil {
		return user, "", nil
	}
	if ctx.Err() != nil {
		return "", "", ctx.Err()
	}
	switch {
	case errors.Is(err, auth.ErrUserEmpty), errors.Is(err, auth.ErrInvalidToken), errors.Is(err, auth.ErrOldRevision):
		return "", s.status(err).Error(), nil
	}
	return "", rpctypes.ErrGRPCPermissionDenied.Error(), nil
}

// mayWatch checks the caller's right to read what it wants to watch.
func (s *Server) mayWatch(ctx context.Context, req *watch.CreateRequest) (user string, err error) {
	who, err := s.identity(ctx)
	if err != nil {
		return "", err
	}
	return who.User, checkWatch(s.authTable(), who, req.Key, req.End)
}

// checkWatch is CheckRange for a watch, whose empty key means the smallest key.
func checkWatch(table *auth.Table, who auth.Identity, key, end []byte) error {
	if len(key) == 0 {
		key = []byte{0}
	}
	return table.CheckRange(who, key, end)
}

func (s *Server) streamFailed(direction, api string) {
	s.cfg.Metrics.StreamFailures.WithLabelValues(direction, api).Inc()
}
