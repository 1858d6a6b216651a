package faults

import (
	"strings"
	"testing"
	"time"

	"sluice/bench/compare"
	"sluice/bench/process"
)

func TestMemberAboveItsMemoryBoundIsKilled(t *testing.T) {
	sleeper := []string{"/bin/sh", "-c", "exec /bin/sleep 600"} // the PATH may have only Go
	m := &member{Daemon: &process.Daemon{Under: sleeper}, bytesMax: runawayBytes}
	err := m.start()
	if err != nil {
		t.Fatal(err)
	}
	defer m.kill()
	goneAfterSample := func() bool {
		m.sample()
		return m.gone()
	}
	if goneAfterSample() {
		t.Fatalf("a small process has ended: %s", m.crash)
	}
	m.bytesMax = 1
	err = compare.Play(t.Context(), func(s *compare.Script) { s.Await(time.Minute, time.Millisecond, goneAfterSample) })
	if err != nil || !strings.Contains(m.crash, "was killed") {
		t.Fatalf("the process was not killed: %q", m.crash)
	}
	<-m.Exited()
}
