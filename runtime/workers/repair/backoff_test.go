package repair

import (
	"errors"
	"math"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/worker"
)

func TestDelaysDoubleUpToALimit(t *testing.T) {
	for failures, want := range map[int][2]time.Duration{
		0: {1, 60}, 1: {1, 60}, 2: {2, 120}, 3: {4, 240}, 5: {16, 960}, 6: {32, 960}, math.MaxInt: {32, 960},
	} {
		if got := [2]time.Duration{retryDelay(1, failures), postponement(1, failures)}; got != want {
			t.Errorf("after %d failures: got %d, want %d", failures, got, want)
		}
	}
}

func TestPostponementFollowsTheMarker(t *testing.T) {
	dir, env := t.TempDir(), worker.Env{ID: 1, Log: zap.NewNop(), Election: time.Hour}
	expect(t, "write", fence.Write(dir, fence.Marker{Reason: fence.DataDiffers, FailedRepairs: 3}), "")
	f, err := fence.Open(env, fence.Config{SnapDir: dir, Existing: true, Publish: func(bool) {}})
	if err != nil {
		t.Fatal(err)
	}
	r := NewRequester(env, RequesterConfig{Fence: f})
	r.Postpone()
	if got := time.Until(r.notBefore).Round(time.Hour); got != 240*time.Hour {
		t.Errorf("postponed by %v, want 240 election timeouts", got)
	}
}

func TestFailureKeepsAnEarlierVerdict(t *testing.T) {
	for _, before := range []fence.Marker{
		{Reason: fence.DataDiffers}, {Reason: fence.MembershipDiffers}, {Reason: fence.Unreadable},
		{Reason: fence.Damaged, Detail: fence.OutvotedDetail}, {Reason: fence.Damaged}, {Reason: fence.Repaired},
	} {
		dir := t.TempDir()
		before.FailedRepairs = 2
		expect(t, "write", fence.Write(dir, before), "")
		after := markerFor(dir, errors.New("the file was replaced"))
		if after.Precautionary() != before.Precautionary() || after.FailedRepairs != 2 {
			t.Errorf("%+v became %+v", before, after)
		}
	}
	if m := markerFor(t.TempDir(), errors.New("the file was replaced")); !m.Precautionary() {
		t.Errorf("an unfenced member got %+v", m)
	}
}
