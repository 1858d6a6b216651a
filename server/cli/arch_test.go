package cli

import (
	"slices"
	"testing"

	"go.uber.org/zap"
)

func TestUnsupportedArchitecture(t *testing.T) {
	with := func(value string) []string { return []string{"A=1", "ETCD_UNSUPPORTED_ARCH=" + value, "B=2"} }
	for _, c := range []struct {
		arch          string
		environ, rest []string
		refused, told bool
	}{
		{"amd64", with("386"), with("386"), false, false},
		{"386", with("386"), []string{"A=1", "B=2"}, false, true},
		{"386", with("arm"), []string{"A=1", "B=2"}, true, true},
		{"arm", []string{"A=1"}, []string{"A=1"}, true, true},
	} {
		notices, rest := checkArchitecture(c.arch, c.environ)
		if told := len(notices) > 0; told != c.told || told && (notices[0].Level == zap.ErrorLevel) != c.refused {
			t.Errorf("%s with %q: %+v", c.arch, c.environ, notices)
		}
		if !slices.Equal(rest, c.rest) {
			t.Errorf("%s with %q leaves %q", c.arch, c.environ, rest)
		}
	}
}
