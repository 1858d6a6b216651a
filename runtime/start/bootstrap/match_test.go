package bootstrap

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/stages/replicate/peer/ask"
	"sluice/tests/testkit/bubble"
)

// The name "unready" has no record, and is never needed: both sides write it the same way.
func TestJoinResolvesOnlyURLsThatDifferAsWritten(t *testing.T) {
	c := &Config{Name: "m3", Logger: zap.NewNop(), Resolver: dns{"a:1": "10.0.0.1:1", "b:1": "10.0.0.2:1"}}
	for _, x := range []struct {
		initial  string
		existing [3]string
	}{
		{"m1=http://a:1,m2=http://b:1,m3=http://unready:1", [3]string{"http://a:1", "http://b:1", "http://unready:1"}},
		{"m1=http://a:1,m2=http://b:1,m3=http://unready:1",
			[3]string{"http://10.0.0.1:1", "http://10.0.0.2:1", "http://UNREADY:1"}},
		{"m1=http://a:1,m1=http://a:2,m2=http://10.0.0.3:1,m3=http://b:1,m3=http://unready:1",
			[3]string{"http://10.0.0.1:1,http://a:2", "http://10.0.0.3:1", "http://10.0.0.2:1,http://unready:1"}},
	} {
		bubble.Test(t, func(t *testing.T) {
			for token := range 12 { // it decides the order of the initial members
				initial, err := parseInitialCluster(x.initial, fmt.Sprint(token))
				if err != nil {
					t.Fatal(err)
				}
				var existing []ask.Member
				for i := range x.existing {
					at := (i + token) % len(x.existing)
					existing = append(existing,
						ask.Member{ID: uint64(at + 1), PeerURLs: strings.Split(x.existing[at], ",")})
				}
				start := time.Now()
				if id, err := c.match(t.Context(), initial, 7, existing); err != nil || id.local != 3 || time.Since(start) > 0 {
					t.Fatalf("%v, token %d: member %d after %v: %v", x.existing, token, id.local, time.Since(start), err)
				}
			}
		})
	}
}

func TestAdvertisedURLsResolveOnlyWhereTheyDifferFromTheInitialCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := &Config{
			Logger: zap.NewNop(), Resolver: dns{"a:1": "10.0.0.1:1"},
			AdvertisePeerURLs: []string{"http://a:1", "http://unready:1"},
		}
		if err := c.checkAdvertised(t.Context(), []string{"http://10.0.0.1:1", "http://unready:1"}); err != nil {
			t.Error(err)
		}
	})
}
