package h2

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// context.go captures private context keys of grpc-go and of the standard library. Neither promises how it uses
// them, so these tests check each assumption.

// reviewedGRPC is the grpc-go release against which context.go was last checked.
const reviewedGRPC = "1.86.0"

// A new release can add a context key, which no behavioural test would notice.
func TestContextKeysWereReviewedForThisGRPC(t *testing.T) {
	if grpc.Version != reviewedGRPC {
		t.Errorf("grpc-go is %s, but context.go was checked against %s: compare the values that grpc-go's server "+
			"puts in a handler's context with stream.Value, then update reviewedGRPC", grpc.Version, reviewedGRPC)
	}
}

// keyRecorder records every key that is looked up in it.
type keyRecorder struct {
	context.Context
	keys []any
}

func (r *keyRecorder) Value(key any) any {
	r.keys = append(r.keys, key)
	return nil
}

func TestAccessorsLookUpOnlyTheCapturedKey(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		key     any
		keyType string
		access  func(context.Context)
	}{
		{metadataKey, "metadata.mdIncomingKey", func(ctx context.Context) { metadata.FromIncomingContext(ctx) }},
		{peerKey, "peer.peerKey", func(ctx context.Context) { peer.FromContext(ctx) }},
		{transportKey, "grpc.streamKey", func(ctx context.Context) { grpc.ServerTransportStreamFromContext(ctx) }},
		{cancelKey, "*int", func(ctx context.Context) { _ = context.Cause(ctx) }},
	} {
		if got := fmt.Sprintf("%T", c.key); got != c.keyType {
			t.Errorf("captured a key of type %s, want %s", got, c.keyType)
		}
		r := &keyRecorder{Context: cancelled}
		c.access(r)
		if !slices.Equal(r.keys, []any{c.key}) {
			t.Errorf("the accessor of %s looks up %#v, want only %#v", c.keyType, r.keys, c.key)
		}
	}
}

func TestAccessorsAcceptTheValuesOfAStream(t *testing.T) {
	s := &stream{c: new(conn)}
	s.fields = []hpack.HeaderField{{Name: "token", Value: "secret"}}
	want := []string{"secret"}
	if md, _ := metadata.FromIncomingContext(s); !slices.Equal(md["token"], want) {
		t.Errorf("FromIncomingContext returned %v", md)
	}
	if got := metadata.ValueFromIncomingContext(s, "token"); !slices.Equal(got, want) {
		t.Errorf("ValueFromIncomingContext returned %v", got)
	}
	if p, _ := peer.FromContext(s); p != &s.c.peer {
		t.Errorf("peer.FromContext returned %v", p)
	}
	if got := grpc.ServerTransportStreamFromContext(s); got != s {
		t.Errorf("ServerTransportStreamFromContext returned %v", got)
	}
}

// A stream must not be recycled while a derived context refers to it. Detecting that relies on package context
// looking up cancelKey exactly once for each call of AfterFunc.
func TestDerivedContextsAreDetected(t *testing.T) {
	for name, derive := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"WithCancel": context.WithCancel,
		"WithTimeout": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, time.Hour)
		},
		"AfterFunc": func(ctx context.Context) (context.Context, context.CancelFunc) {
			stop := context.AfterFunc(ctx, func() {})
			return ctx, func() { stop() }
		},
	} {
		s := new(stream)
		_, cancel := derive(s)
		if !s.followed() {
			t.Errorf("%s: a derived context was not detected", name)
		}
		cancel()
		if s.followed() || s.derived != 0 {
			t.Errorf("%s: %d lookups and %d callbacks remain after cancel", name, s.derived, len(s.after))
		}

		// A wrapper hides AfterFunc, so only the key lookup reveals the derived context.
		_, cancel = derive(struct{ context.Context }{s})
		if !s.followed() {
			t.Errorf("%s: a context derived through a wrapper was not detected", name)
		}
		cancel()
	}
}
