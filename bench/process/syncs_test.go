//go:build integration || long

package process_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/external"
	"sluice/tests/testkit/need"
)

func TestControlledSyncsAreDelayedAcrossRestarts(t *testing.T) {
	external.Need(t)
	d := &process.Daemon{Under: []string{"sh", "-c", "exec sync " + os.Args[0]}}
	setDelay := d.ControlSyncs()
	for _, delay := range []time.Duration{0, 200 * time.Millisecond} {
		setDelay(delay)
		start := time.Now()
		if err := d.Spawn(); errors.Is(err, process.ErrCannotDelay) {
			need.SkipMissing(t, err)
		} else if err != nil {
			t.Fatal(err)
		}
		<-d.Exited()
		if took := time.Since(start); !d.State().Success() || took < delay {
			t.Errorf("delay %v: %v after %v\n%s", delay, d.State(), took, d.Log())
		}
	}
}
