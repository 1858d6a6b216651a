package daemon

import (
	"testing"

	"sluice/runtime/settings"
	"sluice/server/config"
	"sluice/server/memory"
)

func TestOnlyUnsetSettingsFollowTheMemoryLimit(t *testing.T) {
	d := &Daemon{cfg: config.Parse(config.Input{Args: []string{
		"sluice", "--read-budget-bytes=256MiB", "--tune=mailbox-watch-bytes=1MiB", "--value-cache-bytes=0",
	}}).Config}
	d.LimitMemory(memory.Given(300 << 20))
	for name, want := range map[string]settings.Origin{
		"read-budget-bytes": settings.FromFlag, "mailbox-watch-bytes": settings.FromFlag,
		"mailbox-propose-bytes": settings.FromMemoryLimit, "flight-bytes": settings.FromDefault,
		"value-cache-bytes": settings.FromMemoryLimit,
	} {
		if got := d.origin(name); got != want {
			t.Errorf("%s comes from %s, want %s", name, got, want)
		}
	}
	if read, queue := d.memory.Bytes(memory.ReadBudget), d.memory.Bytes(memory.WatchQueue); read != 256<<20 ||
		queue != 1<<20 {
		t.Errorf("the plan has a read budget of %d and a watch queue of %d", read, queue)
	}
}
