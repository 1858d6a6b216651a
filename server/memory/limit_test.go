package memory

import (
	"testing"
)

func TestSettingCannotExceedTheCgroup(t *testing.T) {
	cgroup, soft := Limit{300, "cgroup", 300}, Limit{100, "GOMEMLIMIT", 300}
	for _, c := range []struct {
		setting        int64
		detected, want Limit
	}{
		{0, soft, soft},
		{-1, cgroup, Limit{}},
		{400, Limit{}, Given(400)},
		{400, cgroup, cgroup},
		{400, soft, cgroup},
		{300, cgroup, Given(300)},
		{200, soft, Given(200)},
	} {
		if got := Choose(c.setting, c.detected); got != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
