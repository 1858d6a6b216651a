package clientconn

import (
	"context"
	"crypto/rand"

	"google.golang.org/grpc/metadata"
)

// relayKey is the metadata with which an in-process call names the client's call that it serves.
const relayKey = "sluice-relayed-call"

// Relay returns the context for an in-process gRPC call on behalf of the call of ctx. In its handler, CatchUp then
// applies to the client's connection. Call done when it has returned.
func Relay(ctx context.Context) (_ context.Context, done func()) {
	c := FromContext(ctx)
	if c == nil || c.tracker == nil {
		return ctx, func() {}
	}
	name := rand.Text()
	c.tracker.relayed.Store(name, ctx)
	return metadata.AppendToOutgoingContext(ctx, relayKey, name), func() { c.tracker.relayed.Delete(name) }
}

// origin returns the context that was given to Relay, or ctx if its call is not relayed. It returns context.Canceled if
// the relaying call has returned.
func origin(ctx context.Context) (context.Context, error) {
	c, names := FromContext(ctx), metadata.ValueFromIncomingContext(ctx, relayKey)
	if c == nil || c.tracker == nil || len(names) == 0 {
		return ctx, nil
	}
	stored, _ := c.tracker.relayed.Load(names[len(names)-1])
	if client, ok := stored.(context.Context); ok {
		return client, nil
	}
	return nil, context.Canceled
}
