//go:build integration || long

package h2_test

import (
	"testing"
	"time"
)

func TestStalledUploadIsClosedAfterARefusal(t *testing.T) {
	budget := newBudget(time.Second) // long enough that no other upload stalls on a busy machine
	s := native(t, budget.option)
	stalled, idle, other := newUploader(t, s), newUploader(t, s), newUploader(t, s)
	idle.echo(largeBytes, accepted)
	id := stalled.announce()
	other.echo(2*largeBytes, refused)
	if got := stalled.outcome(id); got != "closed" {
		t.Errorf("the stalled call ended with %s", got)
	}
	if got := <-budget.stalled; got.String() != stalled.conn.LocalAddr().String() {
		t.Errorf("%v was reported, want %v", got, stalled.conn.LocalAddr())
	}
	other.echoOnceFreed()
	idle.sync()
}
