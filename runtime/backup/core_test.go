package backup

import (
	"slices"
	"testing"
	"time"
)

// at returns the time that many minutes after the start of a test.
func at(minutes int) time.Time { return time.Date(2030, 1, 1, 12, minutes, 0, 0, time.UTC) }

func filesAt(minutes ...int) (files []file) {
	for _, m := range minutes {
		files = append(files, newFile(at(m), 0xab, 7))
	}
	return files
}

func wantExpired(t *testing.T, c *core, files []file, minutes ...int) {
	t.Helper()
	if got := c.expired(files, files[len(files)-1]); !slices.Equal(got, filesAt(minutes...)) {
		t.Errorf("expired %v, want the backups of minutes %v", got, minutes)
	}
}

func TestNamesSortByTimeAndParseExactly(t *testing.T) {
	first := newFile(at(0).In(time.FixedZone("", 7200)).Add(999500*time.Microsecond), 0xff, 100)
	second := newFile(at(0).Add(time.Second), 1, 2)
	if want := "sluice-20300101T120000.999Z-ff-rev100.db"; first.name() != want || first.name() >= second.name() {
		t.Errorf("names %s and %s, want %s and a later one", first.name(), second.name(), want)
	}
	if got, ok := parseName(first.name()); !ok || got != first {
		t.Errorf("parsed %v, want %v", got, first)
	}
	for _, name := range []string{
		"backup.db", first.name() + ".gz", "keep-" + first.name(),
		"sluice-20301301T120000.999Z-ff-rev100.db", "sluice-20300101T120000.999Z-0ff-rev100.db",
	} {
		if _, ok := parseName(name); ok {
			t.Errorf("%s counts as a backup", name)
		}
	}
}

func TestScheduleContinuesAfterARestart(t *testing.T) {
	for name, c := range map[string]struct {
		files     []file
		last, due time.Time
	}{
		"no backup":           {nil, time.Time{}, at(0)},
		"recent":              {filesAt(-80, -20), at(-20), at(40)},
		"overdue":             {filesAt(-90), at(-90), at(-30)},
		"dated in the future": {filesAt(-20, 9000), at(-20), at(40)},
	} {
		core := newCore(at(0), time.Hour, 3)
		last := core.resume(at(0), c.files, "")
		if !last.Equal(c.last) || !core.isDue(c.due) || core.isDue(c.due.Add(-1)) {
			t.Errorf("%s: last backup %v, due %v; want %v, %v", name, last, core.due, c.last, c.due)
		}
	}
}

func TestRetriesBackOffUpToTheInterval(t *testing.T) {
	c := newCore(at(0), 5*time.Second, 3)
	for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
		if got := c.failed(at(0)); got != seconds*time.Second || !c.due.Equal(at(0).Add(got)) {
			t.Errorf("retry in %v at %v, want %d seconds", got, c.due, seconds)
		}
	}
	c.succeeded(at(0), at(0))
	if c.failed(at(0)) != retryMin {
		t.Error("a success did not reset the delay")
	}
}

func TestBackupsTakeAtMostHalfOfTheTime(t *testing.T) {
	for took, due := range map[int]int{1: 10, 5: 10, 8: 16} {
		c := newCore(at(0), 10*time.Minute, 3)
		c.succeeded(at(0), at(took))
		if !c.due.Equal(at(due)) {
			t.Errorf("after a backup of %d minutes the next is due at %v, want minute %d", took, c.due, due)
		}
	}
}

func TestPruningKeepsTheNewest(t *testing.T) {
	wantExpired(t, newCore(at(0), time.Minute, 3), filesAt(1, 2, 3))
	wantExpired(t, newCore(at(0), time.Minute, 3), filesAt(1, 2, 3, 4, 5), 1, 2)
	wantExpired(t, newCore(at(0), time.Minute, 1), filesAt(1, 2), 1)
	wantExpired(t, newCore(at(0), time.Minute, 0), filesAt(1, 2, 3))
}

func TestPruningIgnoresLaterTimesAndHigherRevisions(t *testing.T) {
	files := filesAt(1, 2, 3, 4, 9000)
	files[0].revision = 1000
	if got := newCore(at(0), time.Minute, 2).expired(files, files[3]); !slices.Equal(got, filesAt(2)) {
		t.Errorf("expired %v, want only the backup of minute 2", got)
	}
}

func TestPruningWaitsForAMismatchToBeResolved(t *testing.T) {
	c := newCore(at(0), time.Minute, 1)
	for _, h := range []health{{mismatch: true}, {fenced: true}} {
		c.observe(at(3), h)
		wantExpired(t, c, filesAt(1, 2, 3))
	}
	c.observe(at(4), health{})
	wantExpired(t, c, filesAt(1, 2, 3), 1, 2)
}

func TestCleanPassVouchesForTheLastBackupBeforeItBegan(t *testing.T) {
	c := newCore(at(0), time.Minute, 1)
	c.observe(at(3), health{passBegan: at(3)})
	wantExpired(t, c, filesAt(1, 2, 4, 5), 1, 4)
	if !c.observe(at(6), health{cleanPassBegan: at(3)}) || !c.vouch(filesAt(2, 5)) {
		t.Fatal("the pass vouched for nothing")
	}
	wantExpired(t, c, filesAt(2, 5, 7), 5)
	c.observe(at(9), health{cleanPassBegan: at(8)})
	c.vouch(filesAt(2, 7))
	wantExpired(t, c, filesAt(2, 7, 10), 2)
}

func TestPassAfterARepairDoesNotVouchForEarlierBackups(t *testing.T) {
	files := filesAt(1, 3, 9)
	for name, c := range map[string]*core{
		"mismatch": newCore(at(0), time.Minute, 1), "restart": newCore(at(4), time.Minute, 1),
	} {
		c.resume(at(4), files, files[0].name())
		c.observe(at(4), health{mismatch: name == "mismatch"})
		c.observe(at(8), health{cleanPassBegan: at(6)})
		if c.vouch(files) {
			t.Errorf("%s: the pass vouched for %s", name, c.vouched)
		}
		wantExpired(t, c, files, 3)
	}
}
