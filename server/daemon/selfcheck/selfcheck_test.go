package selfcheck

import (
	"strings"
	"testing"
	"time"

	"sluice/server/config"
)

func TestStoredPeerURLMustLeadToAListener(t *testing.T) {
	urls := func(text string) config.URLs {
		if text == "" {
			return nil
		}
		list, err := config.ParseURLs(strings.Split(text, ","))
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	for name, c := range map[string]struct {
		stored, listen, advertised string
		mismatch                   bool
	}{
		"the same":                  {"http://a:1", "http://0.0.0.0:1", "http://a:1", false},
		"TLS turned on":             {"http://a:1", "https://0.0.0.0:1", "https://a:1", true},
		"TLS on the listener only":  {"http://a:1", "https://0.0.0.0:1", "http://a:1", true},
		"TLS turned off":            {"https://a:1", "http://0.0.0.0:1", "http://a:1", true},
		"TLS and no advertised URL": {"http://a:1", "https://0.0.0.0:1", "", true},
		"a new port":                {"http://a:1", "http://0.0.0.0:2", "http://a:2", true},
		"a stale flag":              {"https://a:2", "https://0.0.0.0:2", "http://a:1", false},
		"both listeners":            {"http://a:1", "http://0.0.0.0:1,https://0.0.0.0:2", "https://a:2", false},
		"one of two stored URLs":    {"http://a:1,https://a:2", "https://0.0.0.0:2", "https://a:2", false},
		"a forwarded port":          {"http://a:9", "http://0.0.0.0:1", "http://a:9", false},
		"a forwarded port, no flag": {"http://a:9", "http://0.0.0.0:1", "", false},
		"a proxy that ends TLS":     {"https://a:9", "http://127.0.0.1:1", "https://a:9", false},
	} {
		got := PeerURLs{strings.Split(c.stored, ","), urls(c.listen), urls(c.advertised)}.Mismatch()
		if (got != "") != c.mismatch {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestARiseIsRememberedForAMinute(t *testing.T) {
	var r Rises
	start := time.Now()
	for _, step := range []struct {
		second int
		value  float64
		recent bool
	}{{0, 0, false}, {10, 3, true}, {69, 3, true}, {70, 3, false}, {80, 4, true}, {81, 0, false}, {82, 1, true}} {
		rose := r.Observe(start.Add(time.Duration(step.second)*time.Second), map[string]float64{"a": step.value})
		if _, recent := rose["a"]; recent != step.recent {
			t.Errorf("%+v: got %v", step, rose)
		}
	}
}
