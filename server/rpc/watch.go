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
	"sluice/server/access/caller"
	"sluice/server/rpc/calltrace"
	"sluice/server/rpc/internal/watchsend"
	"sluice/stages/apply/auth"
	"sluice/stages/propose"
	"sluice/stages/watch"
	"sluice/tracing"
)

// RecheckWatchesHeader is the response header with which a Watch stream announces Config.RecheckWatches. It tells a
// proxy not to share the stream between users.
const RecheckWatchesHeader = watchsend.RecheckHeader

// interruptible is what a transport's streams may offer beside RecvMsg: Interrupt ends it with an error, and not the
// call. Any goroutine.
type interruptible interface{ Interrupt() }

// serveWatch receives the requests of one Watch stream, on a second goroutine if RecvMsg cannot be interrupted. Package
// watchsend sends the responses. Events continue after the client's last request, until the stream's context ends.
func (s *Server) serveWatch(ss grpc.ServerStream) error {
	counted := ss.(*countedStream)
	ctx, cancel := context.WithCancelCause(ss.Context())
	w := s.watches.Open(ctx, cancel, counted.ServerStream, counted.method.meters)
	receive := func() {
		if err := s.receiveWatch(ctx, ss, w); err != nil {
			cancel(err)
		}
	}
	if i, ok := counted.ServerStream.(interruptible); ok {
		defer context.AfterFunc(ctx, i.Interrupt)()
		defer context.AfterFunc(w.Stage(), func() { cancel(watch.ErrStopped) })()
		receive()
	} else {
		go receive()
	}
	var err error
	select {
	case <-ctx.Done():
		err = ctx.Err()
	case <-w.Stage().Done():
		err = watch.ErrStopped
	}
	cancel(err)
	// The receiver and a sender may be blocked until this handler returns, so it cannot wait for them. A closed stream
	// ignores their calls.
	w.Close()
	return s.watchStatus(ss.Context(), ctx, err)
}

// watchStatus is how a watch stream ends.
//
// Rule: contract/client-api.md section 7.1.
func (s *Server) watchStatus(outer, inner context.Context, err error) error {
	cause := context.Cause(inner)
	switch {
	case outer.Err() != nil:
		return rpctypes.ErrGRPCWatchCanceled
	case errors.Is(err, watch.ErrStopped), errors.Is(err, mailbox.ErrClosed), errors.Is(cause, mailbox.ErrClosed):
		return propose.ErrStopped
	case cause != nil && !errors.Is(cause, context.Canceled):
		return cause
	}
	return err
}

// receiveWatch passes the client's requests to the watch stage until there are no more.
func (s *Server) receiveWatch(ctx context.Context, ss grpc.ServerStream, w *watchsend.Stream) error {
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
func (s *Server) watchTold(ctx context.Context, ss grpc.ServerStream, w *watchsend.Stream, c *call) error {
	if s.cfg.Tracer == nil || c.watch.kind != watchCreate {
		return s.requestWatch(ctx, w, c)
	}
	ss.(*countedStream).traced.Request(&c.trip, c, tracing.Clock())
	err := s.requestWatch(ctx, w, c)
	calltrace.End(ctx, s.cfg.Tracer, &c.trip, err, c.bytes)
	return err
}

func (s *Server) requestWatch(ctx context.Context, w *watchsend.Stream, c *call) error {
	switch r := &c.watch; r.kind {
	case watchCreate:
		req := r.create
		// The stage keeps them, and the request's bytes are freed with the next message.
		req.Key, req.End = bytes.Clone(req.Key), bytes.Clone(req.End)
		var user auth.Principal
		if req.Start >= 0 {
			var err error
			if user, req.Refuse, err = s.refusesWatch(ctx, c); err != nil {
				return err
			}
		}
		return w.Create(req, user)
	case watchCancel:
		return w.Cancel(r.cancel)
	case watchProgress:
		return w.Progress()
	}
	return nil
}

// refusesWatch returns the caller, and the cancel reason if the create is not permitted.
//
// Rule: contract/client-api.md sections 7.2 and 7.5.
func (s *Server) refusesWatch(ctx context.Context, c *call) (user auth.Principal, reason string, err error) {
	user, err = s.mayWatch(ctx, &c.watch.create)
	if err == nil {
		s.audit.Request(ctx, c, nil)
		return user, "", nil
	}
	if ctx.Err() != nil {
		return user, "", ctx.Err()
	}
	s.audit.Request(ctx, c, s.status(err))
	switch {
	case errors.Is(err, auth.ErrUserEmpty), errors.Is(err, auth.ErrInvalidToken), errors.Is(err, auth.ErrOldRevision):
		return user, s.status(err).Error(), nil
	}
	return user, rpctypes.ErrGRPCPermissionDenied.Error(), nil
}

// mayWatch checks the caller's right to read what it wants to watch.
func (s *Server) mayWatch(ctx context.Context, req *watch.CreateRequest) (auth.Principal, error) {
	who, err := s.identity(ctx)
	if err != nil {
		return auth.Principal{}, err
	}
	table := s.authTable()
	err = table.CheckRange(who, watchsend.FirstKey(req.Key), req.End)
	caller.LogDenial(s.logger, table, who, req.Key, err)
	return s.principal(ctx, table, who), err
}

func (s *Server) streamFailed(direction, api string) {
	s.cfg.Metrics.StreamFailures.WithLabelValues(direction, api).Inc()
}
