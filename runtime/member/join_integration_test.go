//go:build integration || long

package member

import (
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"sluice/stages/persist/wal"
	"sluice/stages/replicate/peer/ask"
)

// Whatever stands against joining is told in the reference's words, and leaves no log behind.
func TestJoinRefused(t *testing.T) {
	shown := "{ClusterID:abc Members:[" +
		"&{ID:a RaftAttributes:{PeerURLs:[" + url1 + "] IsLearner:true} Attributes:{Name: ClientURLs:[]}} " +
		"&{ID:14 RaftAttributes:{PeerURLs:[" + url2 + "] IsLearner:false} Attributes:{Name:b ClientURLs:[http://b:1]}} " +
		"&{ID:1e RaftAttributes:{PeerURLs:[" + url3 + "] IsLearner:false} Attributes:{Name:c ClientURLs:[http://c:1]}}" +
		"] RemovedMemberIDs:[]}"
	decide := func(version string) func(neighbours, []ask.Member, *Config) {
		return func(n neighbours, _ []ask.Member, _ *Config) {
			for u, x := range n {
				x.decided = version
				n[u] = x
			}
		}
	}
	for name, c := range map[string]struct {
		change func(neighbours, []ask.Member, *Config)
		want   string
	}{
		"nobody answers": {func(n neighbours, _ []ask.Member, _ *Config) { clear(n) },
			"cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"},
		"alone": {func(_ neighbours, _ []ask.Member, c *Config) { c.InitialCluster = "m1=" + url1 },
			"cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"},
		"not added": {func(_ neighbours, _ []ask.Member, c *Config) { c.InitialCluster += ",m4=http://127.0.0.1:5" },
			"error validating peerURLs " + shown + ": member count is unequal"},
		"other URLs": {func(_ neighbours, _ []ask.Member, c *Config) {
			c.InitialCluster = "m1=http://127.0.0.1:9,m2=" + url2 + ",m3=" + url3
		}, "error validating peerURLs " + shown + ": PeerURLs: no match found for existing member (a, [" + url1 + "]), " +
			"last resolver error (resolved urls: \"" + url1 + "\" != "},
		"started before": {func(_ neighbours, l []ask.Member, _ *Config) { l[1].ClientURLs = []string{"http://a:1"} },
			"member a has already been bootstrapped"},
		"newer cluster":         {decide("3.8.0"), "incompatible with current running cluster"},
		"older cluster":         {decide("2.3.0"), "incompatible with current running cluster"},
		"no version is decided": {decide("not_decided"), "incompatible with current running cluster"},
		"downgrading": {func(n neighbours, _ []ask.Member, _ *Config) {
			for u, x := range n {
				x.downgrade = true
				n[u] = x
			}
		}, "incompatible with current running cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
			n, list := running()
			cfg.Logger, cfg.InitialCluster, cfg.Neighbours, cfg.NewCluster = zap.NewNop(), threeMembers, n, false
			c.change(n, list, &cfg)
			_, err := New(t.Context(), cfg)
			if err == nil || !strings.HasPrefix(err.Error(), c.want) {
				t.Fatalf("got  %v\nwant %s", err, c.want)
			}
			if wal.Exists(wal.Disk{}, cfg.walDir()) {
				t.Error("a log was made")
			}
		})
	}
	t.Run("a downgrade of the next release", func(t *testing.T) {
		cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
		n, _ := running()
		for u, x := range n {
			x.downgrade, x.decided = true, "3.8.0"
			n[u] = x
		}
		cfg.Logger, cfg.InitialCluster, cfg.Neighbours, cfg.NewCluster = zap.NewNop(), threeMembers, n, false
		m, err := New(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		m.Abandon()
	})
}
