package audit

import (
	"context"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"sluice/server/access/auditing"
	"sluice/server/conn/clientconn"
	"sluice/server/h2"
)

// Calls audits the calls of one gRPC server.
type Calls struct {
	log      *Log
	identify func(context.Context)
}

// Calls implements auditing.Log.
func (l *Log) Calls(identify func(context.Context)) auditing.Calls {
	return &Calls{l, identify}
}

// Registrar returns a registrar that audits every unary method, including those that bypass the interceptor.
func (a *Calls) Registrar(next grpc.ServiceRegistrar) grpc.ServiceRegistrar {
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
func (a *Calls) Begin(ctx context.Context, method string) (context.Context, auditing.Call) {
	if t, ok := ctx.Value(tagKey{}).(*tag); ok {
		t.begun.Store(true)
	}
	c := a.log.newCall(ctx, method, levelOf(method))
	return c, c
}

// End writes the line of a call, if its level asks for one. response may be nil.
func (a *Calls) End(call auditing.Call, response any, err error) {
	c := call.(*Call)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setError(err)
	if c.level > a.log.level() {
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
func (a *Calls) Request(ctx context.Context, request auditing.Carrier, err error) {
	if err == nil && a.log.level() < All {
		return
	}
	_, c := a.Begin(ctx, auditing.From(ctx).(*Call).method)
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
