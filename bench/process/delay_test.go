//go:build integration || long

package process_test

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// A daemon whose syncs are delayed takes that long for a put and is the process that is measured.
func TestDelaySyncs(t *testing.T) {
	program := need.Sluice(t)
	d, err := process.New(program, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const delay = 20 * time.Millisecond
	if err := d.DelaySyncs(t.Context(), delay); errors.Is(err, process.ErrCannotDelay) {
		need.SkipMissing(t, err)
	} else if err != nil {
		t.Fatal(err)
	}
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer d.Kill()
	if err := d.HurryTracer(); err != nil {
		t.Fatal(err)
	}
	c, err := d.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 3 {
		began := time.Now()
		if _, err := c.Put(t.Context(), "k", "v"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < delay {
			t.Errorf("a put took %v", took)
		}
	}
	if exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", d.PID())); err != nil || exe != program {
		t.Errorf("process %d runs %s, want %s: %v", d.PID(), exe, program, err)
	}
}
