package config

import (
	"flag"
	"testing"

	"go.etcd.io/etcd/pkg/v3/featuregate"
	"go.etcd.io/etcd/pkg/v3/flags"
	"go.uber.org/zap"
)

// triples returns every sequence of three values.
func triples(values ...string) (all [][]string) {
	for _, a := range values {
		for _, b := range values {
			for _, c := range values {
				all = append(all, []string{a, b, c})
			}
		}
	}
	return all
}

func setAll(t *testing.T, v flag.Value, texts []string) {
	t.Helper()
	for _, text := range texts {
		if err := v.Set(text); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRepeatedListFlagsMatchEtcd(t *testing.T) {
	const a, b = "http://a:1", "http://b:1"
	for _, kind := range []struct {
		etcd   func() flag.Value
		values []string
		names  []string
	}{
		{
			func() flag.Value { return flags.NewUniqueURLsWithExceptions("", "") },
			[]string{a, b, b + "," + a, a + "," + a},
			[]string{
				"listen-peer-urls", "listen-client-urls", "listen-client-http-urls", "listen-metrics-urls",
				"initial-advertise-peer-urls", "advertise-client-urls",
			},
		},
		{
			func() flag.Value { return flags.NewUniqueURLsWithExceptions("*", "*") },
			[]string{a, b, b + "," + a, a + "," + a, "*"},
			[]string{"cors"},
		},
		{
			func() flag.Value { return flags.NewUniqueStringsValue("") },
			[]string{"a", "b,a", "a,a", ""},
			[]string{"discovery-endpoints", "host-whitelist", "log-outputs"},
		},
		{
			func() flag.Value { return flags.NewStringsValue("") },
			[]string{"a", "b,a", "a,a", ""},
			[]string{
				"cipher-suites", "client-cert-allowed-hostname", "peer-cert-allowed-hostname", "peer-cert-allowed-cn",
			},
		},
	} {
		for _, name := range kind.names {
			for _, texts := range triples(kind.values...) {
				got, want := flagSet(Default(), new(bool)).Lookup(name).Value, kind.etcd()
				setAll(t, got, texts)
				setAll(t, want, texts)
				if got.String() != want.String() {
					t.Fatalf("--%s given as %q is %q, in etcd %q", name, texts, got, want)
				}
			}
		}
	}
}

func TestRepeatedFeatureGatesMatchEtcd(t *testing.T) {
	specs := map[featuregate.Feature]featuregate.FeatureSpec{
		GateInitialCorruptCheck: {PreRelease: featuregate.Alpha},
		GateCompactHashCheck:    {PreRelease: featuregate.Alpha},
		GateFastLeaseKeepAlive:  {PreRelease: featuregate.Beta, Default: true},
	}
	for _, texts := range triples(
		"", "InitialCorruptCheck=true", "InitialCorruptCheck=false", "CompactHashCheck=true", "AllAlpha=true",
		"AllAlpha=false", "AllAlpha=true,CompactHashCheck=false", "AllBeta=false", "FastLeaseKeepAlive=true",
	) {
		c, etcd := Default(), featuregate.New("etcd", zap.NewNop())
		if err := etcd.Add(specs); err != nil {
			t.Fatal(err)
		}
		setAll(t, flagSet(c, new(bool)).Lookup("feature-gates").Value, texts)
		setAll(t, etcd, texts)
		for gate := range etcd.GetAll() {
			if got, want := c.FeatureGates.Enabled(string(gate)), etcd.Enabled(gate); got != want {
				t.Fatalf("after %q, %s is %t, in etcd %t", texts, gate, got, want)
			}
		}
	}
}
