//go:build long

package archive

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"sluice/tests/testkit"
)

func TestRetentionIsTheLongestOfAnyMember(t *testing.T) {
	w := newWorld(t)
	w.start(3, "--archive-keep=1h")
	long, short := w.cluster.Members[0], w.cluster.Members[1:]
	restart := func() {
		for _, d := range short {
			w.check(d.Stop())
			d.Extra = append(slices.Clone(d.Extra), "--archive-keep=1s")
			w.check(d.Start(w.Context()))
		}
		w.put("ready")
	}
	restart()
	w.takeBase(short[0])
	w.takeBase(short[1])
	w.check(long.Stop())
	restart()
	for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(time.Second) {
		w.put("key")
	}
	if ranges, err := w.ranges(); err != nil || ranges[0][0] != 1 {
		t.Fatalf("the archive has the revisions %v, want all: %v", ranges, err)
	}

	w.check(w.cluster.Remove(w.bounded(), long))
	w.eventually(func(context.Context) error {
		w.put("key")
		ranges, err := w.ranges()
		if err == nil && (len(ranges) == 0 || ranges[0][0] == 1) {
			err = fmt.Errorf("the removed member's retention still applies: %v", ranges)
		}
		return err
	})
	testkit.AwaitLog(t, short[0], "retention has become shorter")
}
