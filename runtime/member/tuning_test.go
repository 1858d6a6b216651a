package member

import (
	"testing"
	"time"

	"sluice/runtime/settings"
)

func TestStageWithoutAGetterStartsAtTheTablesDefault(t *testing.T) {
	const name = "batch-persist-linger"
	linger := time.Hour // the stage's own default
	bindSetter(name, func(d time.Duration) { linger = d })
	if want := time.Duration(settings.MustLookup(name).DefaultNumber()); linger != want {
		t.Errorf("the stage lingers for %v, but the setting is %v", linger, want)
	}
	rate := Config{}.withDefaults().RevokesPerSecond
	if want := settings.MustLookup("revoke-rate").DefaultNumber(); int64(rate) != want {
		t.Errorf("expire is built with the rate %d, but the setting is %d", rate, want)
	}
}
