//go:build long

package cli

import (
	"testing"

	"sluice/runtime/settings"
	"sluice/tests/testkit/need"
)

// Templates produce 0 and -1 for any number, and the stages see these values only at start-up. etcd runs only if Sluice
// fails.
func TestZeroAndNegativeNumbersStartWhereEtcdStarts(t *testing.T) {
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	for _, group := range settings.Table() {
		for _, s := range group.Specs {
			if group.Extension || s.FileOnly || !s.Type.Numeric() || s.Requires != "" {
				continue
			}
			for _, value := range []string{"0", "-1"} {
				if s.Type == settings.Duration {
					value += "s"
				}
				m, flag := newSoleMember(t), "--"+s.Name+"="+value
				if m.run("", t.TempDir(), flag) == "" && m.run(etcd, t.TempDir(), flag) != "" {
					t.Errorf("only etcd starts with %s", flag)
				}
			}
		}
	}
}
