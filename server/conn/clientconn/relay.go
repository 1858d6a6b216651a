package clientconn

import (
	"context"
	"crypto/rand"
	"net/http"

	"google.golang.org/grpc/metadata"
)

// relayKey is the metadata with which an in-process call names the client's request that it serves.
const relayKey = "sluice-relayed-call"

// source is the call or request of a client.
type source struct {
	ctx context.Context
	// http1 is set if the client can cancel only by closing the connection, and the reader may stop before that.
	http1 bool
}

// Relay adds a header to r that the JSON gateway passes on to its in-process gRPC call. In that call's handler, CatchUp
// then applies to r and its connection. See source for http1. Call done when the call has returned.
func Relay(r *http.Request, http1 bool) (done func()) {
	c := FromContext(r.Context())
	if c == nil || c.tracker == nil {
		return func() {}
	}
	name := rand.Text()
	c.tracker.relayed.Store(name, source{r.Context(), http1})
	r.Header.Set("Grpc-Metadata-"+relayKey, name)
	return func() { c.tracker.relayed.Delete(name) }
}

// sourceOf returns the request that was given to Relay, or the call of ctx if it is not relayed. It returns false if
// the relayed request has ended.
func sourceOf(ctx context.Context) (source, bool) {
	c, names := FromContext(ctx), metadata.ValueFromIncomingContext(ctx, relayKey)
	if c == nil || c.tracker == nil || len(names) == 0 {
		return source{ctx: ctx}, true
	}
	stored, _ := c.tracker.relayed.Load(names[len(names)-1])
	s, ok := stored.(source)
	return s, ok
}
