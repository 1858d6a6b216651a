package audit

import (
	"context"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"sluice/server/conn/clientconn"
	"sluice/server/h2"
)

// Calls audits the calls of one gRPC server. A nil *Calls audits nothing.
type Calls struct {
	log      *Log
	identify func(context.Context)
}

// Calls returns the hooks for a gRPC server. identify reports to package caller who makes a call that has ended before
// anything asked. It must not block.
func (l *Log) Calls(identify func(context.Context)) *Calls {
	if l == nil {
		return nil
	}
	return &Calls{l, identify}
}

// Registrar returns a registrar that audits every unary method, including those that bypass the interceptor.
func (a *Calls) Registrar(next grpc.ServiceRegistrar) grpc.ServiceRegistrar {
	if a == nil {
		return next
	}
	return registrar{a, next}
}

type registrar struct {
	*Calls
	next grpc.ServiceRegistrar
}

func (r registrar) RegisterService(desc *grpc.ServiceDesc, service any) {
	audited := *desc
	audited.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		method := "/" + desc.ServiceName + "/" + m.MethodName
		audited.Methods[i].Handler = func(
			service any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor,
		) (any, error) {
			ctx, c := r.Begin(ctx, method)
			response, err := m.Handler(service, ctx, func(request any) error {
				err := decode(request)
				if err == nil {
					c.Received(request)
				}
				return err
			}, intercept)
			r.End(c, response, err)
			return response, err
		}
	}
	r.next.RegisterService(&audited, service)
}

// Begin starts a call. A stream's interceptor must call it, pass each request to Received, and call End.
func (a *Calls) Begin(ctx context.Context, method string) (context.Context, *Call) {
	if a == nil {
		return ctx, nil
	}
	if t, ok := ctx.Value(tagKey{}).(*tag); ok {
		t.begun.Store(true)
	}
	c := a.log.newCall(ctx, method, levelOf(method))
	return c, c
}

// End writes the line of a call, if its level asks for one. response may be nil.
func (a *Calls) End(c *Call, response any, err error) {
	if a == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setError(err)
	if c.level > a.log.level {
		return
	}
	if err == nil {
		c.describeResponse(response)
	}
	if user, _ := c.User(); user == "" {
		a.identify(c)
	}
	c.origin = originOf(c.Context)
	if header, ok := h2.Incoming(c.Context, "traceparent"); ok {
		c.follow(header)
	}
	a.log.write(c)
}

// Refused writes the line of a call that the transport has ended before its handler, such as one that is too large.
func (a *Calls) Refused(ctx context.Context, method string, err error) {
	_, c := a.Begin(ctx, method)
	a.End(c, nil, err)
}

// Request writes a line for one request of the stream in ctx, which itself continues.
func (a *Calls) Request(ctx context.Context, request Carrier, err error) {
	if a == nil || err == nil && a.log.level < All {
		return
	}
	_, c := a.Begin(ctx, From(ctx).method)
	c.Received(request)
	a.End(c, nil, err)
}

func originOf(ctx context.Context) origin {
	o := clientconn.OriginOf(ctx)
	if o.JSON {
		return origin{"json", o.Address, o.Certificate}
	}
	return origin{"grpc", o.Address, o.Certificate}
}

// Stats returns the handler through which a grpc-go server reports to Refused.
func (a *Calls) Stats() stats.Handler { return statsHandler{a} }

type (
	statsHandler struct{ *Calls }
	tagKey       struct{}
	tag          struct {
		method string
		begun  atomic.Bool
	}
)

func (statsHandler) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	return context.WithValue(ctx, tagKey{}, &tag{method: info.FullMethodName})
}

func (h statsHandler) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if end, ok := event.(*stats.End); ok && end.Error != nil {
		if t, ok := ctx.Value(tagKey{}).(*tag); ok && !t.begun.Load() {
			h.Refused(ctx, t.method, end.Error)
		}
	}
}

func (statsHandler) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (statsHandler) HandleConn(context.Context, stats.ConnStats) {}
