package faults

import (
	"strings"
	"testing"
	"time"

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
	if !await(t.Context(), time.Minute, goneAfterSample) || !strings.Contains(m.crash, "was killed") {
		t.Fatalf("the process was not killed: %q", m.crash)
	}
	<-m.Exited()
}
