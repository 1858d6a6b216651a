package saved

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func second(n int64) time.Time { return time.Unix(1e9+n, 0) }

func timeline(name string, began, ended, first, last int64) State {
	return State{Path: "archive", Timeline: name, Began: second(began), Time: second(ended), FirstRevision: first, Revision: last}
}

func file(name, holder string, taken, revision int64) State {
	return State{Path: name, Holder: holder, Time: second(taken), Revision: revision}
}

func TestLatestIsChosenOnlyWithoutDoubt(t *testing.T) {
	const doubtful = "either of two"
	old := timeline("old", 0, 100, 1, 200)
	for name, row := range map[string]struct {
		states []State
		want   string
	}{
		"after a restore":                {[]State{old, timeline("new", 110, 120, 1e9, 1e9+5)}, "restores archive new"},
		"with a clock slightly behind":   {[]State{old, timeline("new", 95, 99, 1e9, 1e9)}, "restores archive new"},
		"after the directories moved":    {[]State{old, timeline("new", 110, 110, 200, 200)}, "restores archive new"},
		"after an empty start":           {[]State{old, timeline("new", 101, 102, 1, 3)}, doubtful},
		"after a busy empty start":       {[]State{old, timeline("new", 110, 120, 1, 900)}, doubtful},
		"beside a running copy":          {[]State{old, timeline("new", 50, 120, 1e9, 1e9+5)}, doubtful},
		"beside a copy that has stopped": {[]State{old, timeline("new", 50, 60, 1e9, 1e9+5)}, doubtful},
		"the newest has no base":         {[]State{old, timeline("new", 110, 0, 0, 0)}, "new, has no complete base"},
		"an older one has no base":       {[]State{old, timeline("older", -50, 0, 0, 0)}, "restores archive old"},
		"the only one has no base":       {[]State{timeline("new", 0, 0, 0, 0)}, "new, has no complete base"},
		"a backup of the archived state": {[]State{old, file("f", "m2", 900, 200)}, "restores archive old"},
		"the archive was behind":         {[]State{old, file("f", "", 900, 201)}, "restores f"},
		"a backup before an empty start": {[]State{old, file("f", "", -50, 150)}, doubtful},
		"a shared directory":             {[]State{file("f", "", 9, 5), file("g", "m2", 9, 5)}, "restores f"},
		"a newer backup elsewhere":       {[]State{file("f", "", 9, 5), file("g", "m2", 19, 6)}, "restores g"},
		"empty backups since":            {[]State{file("f", "", 9, 5), file("g", "", 19, 1)}, doubtful},
	} {
		for range 2 {
			slices.Reverse(row.states)
			best, err := Latest(row.states)
			got := fmt.Sprintln("restores", best.Path, best.Timeline)
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, row.want) {
				t.Errorf("%s: got %q, want %q", name, got, row.want)
			}
		}
	}
}

func TestDoubtNamesTheNewestStateOfEachCluster(t *testing.T) {
	archived, backup := timeline("own", 0, 100, 1, 200), file("f", "m2", 900, 300)
	abandoned := timeline("abandoned", -100, -50, 400, 500)
	for _, copied := range []State{timeline("running", 50, 950, 1e9, 1e9+5), timeline("stopped", 50, 60, 1e9, 1e9+5)} {
		states := []State{archived, file("e", "", 800, 250), backup, copied, file("g", "", 55, 1e9+1), abandoned}
		for range 2 {
			slices.Reverse(states)
			_, err := Latest(states)
			if doubt, ok := errors.AsType[*Doubt](err); !ok || doubt.Highest != copied || doubt.Other != backup {
				t.Errorf("beside the %s copy: %v", copied.Timeline, err)
			}
		}
	}
}

func TestSettingsOfATimelineKeepTheOtherRestoreFlags(t *testing.T) {
	const want = "--initial-restore=/archive and with --timeline=t added to --initial-restore-flags"
	if got := (State{Path: "/archive", Timeline: "t"}).Settings(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
