// Package failover sends clients to another member when this one is running but cannot serve them.
//
// An etcd member in such a state has exited or accepts no connections, so clients avoid it. A Sluice member stays
// reachable for diagnosis. It therefore responds with errors after which clientv3 tries its next endpoint, and sends
// other gRPC clients away with a Diverter.
package failover

import (
	"context"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// NoEffectText is the only text after which clientv3 repeats a write. It promises that the request had no effect.
const NoEffectText = "there is no connection available"

// Cause is a reason why the member cannot serve.
type Cause struct{ descriptive, noEffect error }

// The causes.
var (
	OutOfSpace = newCause("OUT_OF_DISK_SPACE", "etcdserver: member is out of disk space")
	NoQuorum   = newCause("NO_QUORUM", "etcdserver: member has not reached a quorum since its restart")
)

func newCause(reason, text string) Cause {
	unavailable := func(text string) error {
		st, err := status.New(codes.Unavailable, text).WithDetails(&errdetails.ErrorInfo{Domain: "sluice", Reason: reason})
		if err != nil {
			panic(err) // only for the code OK
		}
		return st.Err()
	}
	return Cause{descriptive: unavailable(text), noEffect: unavailable(NoEffectText)}
}

// Err returns the error that names the cause. After it, clientv3 repeats reads and reopens streams.
func (c Cause) Err() error { return c.descriptive }

// Refusal returns the error for a call that has had no effect. retried says that clientv3 repeats the call after Err.
func (c Cause) Refusal(retried bool) error {
	if retried {
		return c.descriptive
	}
	return c.noEffect
}

// Patience returns how long to hold a call before refusing it, if the member may recover at any moment. A client with
// other endpoints loses only a small part of its deadline. One without them makes up to 100 attempts, so it keeps
// waiting for 100 times limit, or for nearly all of its deadline.
func Patience(ctx context.Context, limit time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(time.Until(deadline)/20, limit)
	}
	return limit
}

// Follow returns a context for a long call that ends with OutOfSpace.Err when keepingUp ends. done must be called.
func Follow(ctx, keepingUp context.Context) (followed context.Context, done func()) {
	followed, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(keepingUp, func() { cancel(OutOfSpace.Err()) })
	return followed, func() {
		stop()
		cancel(nil)
	}
}

// Explain replaces the error of a call that Follow has ended.
func Explain(followed context.Context, err error) error {
	if cause := context.Cause(followed); err != nil && cause == OutOfSpace.Err() {
		return cause
	}
	return err
}
