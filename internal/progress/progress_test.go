package progress

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestOnlyALongStepIsLoggedAndOnlyUntilItEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		short, long := Begin(zap.New(core), "short", 1, Bytes), Begin(zap.New(core), "long", 5, Bytes)
		long.Add(2)
		wait.Advance(Interval - 1)
		short.End()
		wait.Advance(Interval + 1) // stuck for the second interval
		long.Add(4)
		wait.Advance(Interval)
		long.End()
		wait.Advance(3 * Interval)
		var got []string
		for _, line := range logs.All() {
			f := line.ContextMap()
			got = append(got, fmt.Sprintf("%v %v/%v %v %v", f["step"], f["done"], f["total"], f["unit"], f["took"]))
		}
		if want := []string{"long 2/5 bytes 10s", "long 2/5 bytes 20s", "long 6/6 bytes 30s"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestReaderCountsAndEndsWithItsSource(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var got []string
		log := Forward(func(step string, done, total int64) { got = append(got, fmt.Sprint(step, " ", done, total)) })
		log.Info("another line")
		r := Begin(log.Named("x").With(zap.Int("y", 1)), "reading", -1, Bytes).Reader(strings.NewReader("abcde"))
		_, _ = r.Read(make([]byte, 3))
		wait.Advance(Interval)
		_, _ = io.ReadAll(r)
		wait.Advance(Interval)
		if want := []string{"Reading 3 0"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
