package bootstrap

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/tests/testkit/bubble"
)

// dns is a Resolver backed by a map.
type dns map[string]string

func (d dns) Resolve(_ context.Context, hostPort string) (string, error) {
	if a, ok := d[hostPort]; ok {
		return a, nil
	}
	return "", errors.New("no such host")
}

// URLs match if they resolve to the same address. An unknown name is retried until the timeout.
func TestSameURLs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := &Config{Logger: zap.NewNop(), Resolver: dns{"a.example:1": "10.0.0.1:1", "b.example:1": "10.0.0.2:1"}}
		for _, x := range []struct {
			a, b []string
			same bool
		}{
			{[]string{"http://a.example:1"}, []string{"http://10.0.0.1:1"}, true},
			{[]string{"http://a.example:1", "http://b.example:1"},
				[]string{"http://10.0.0.1:1", "http://10.0.0.2:1"}, true},
			{[]string{"http://a.example:1"}, []string{"http://[10.0.0.1]:1"}, true},
			{[]string{"http://a.example:1"}, []string{"http://10.0.0.2:1"}, false},
			{[]string{"http://a.example:1"}, []string{"https://10.0.0.1:1"}, false},
			{[]string{"unix:///a"}, []string{"unix:///b"}, false},
		} {
			if same, mismatch := c.sameURLs(t.Context(), x.a, x.b); same != x.same || (mismatch == nil) != x.same {
				t.Errorf("%v and %v: %t, %v", x.a, x.b, same, mismatch)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), resolveTimeout)
		defer cancel()
		began := time.Now()
		_, mismatch := c.sameURLs(ctx, []string{"http://nobody:1"}, []string{"http://10.0.0.1:1"})
		if !errors.Is(mismatch, context.DeadlineExceeded) || time.Since(began) != resolveTimeout {
			t.Errorf("after %s: %v", time.Since(began), mismatch)
		}
	})
}
