package procfs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCountersOfThisProcess(t *testing.T) {
	pid := os.Getpid()
	if m, err := ReadMemory(pid); err != nil || m.Anonymous < 1<<16 || m.Resident < m.Anonymous || m.Peak < 1<<16 {
		t.Errorf("memory: %+v, %v", m, err)
	}
	if io, err := ReadIO(pid); err != nil || io.Reads == 0 {
		t.Errorf("I/O: %+v, %v", io, err)
	}
	if n, err := Switches(pid); err != nil || n == 0 {
		t.Errorf("switches: %d, %v", n, err)
	}
}

func TestMissingProcessIsAnError(t *testing.T) {
	const pid = -1
	if _, err := ReadMemory(pid); err == nil {
		t.Error("ReadMemory succeeded")
	}
	if _, err := Timeslices(pid); err == nil {
		t.Error("Timeslices succeeded")
	}
	if traced, err := Traced(pid); traced || err == nil {
		t.Errorf("Traced returned %v, %v", traced, err)
	}
}

func TestFieldsMatchWholeNames(t *testing.T) {
	path := filepath.Join(t.TempDir(), "io")
	if err := os.WriteFile(path, []byte("cancelled_write_bytes: 1\nwrite_bytes:\t  2 kB\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var n int64
	if err := readFields(path, map[string]*int64{"write_bytes": &n}); err != nil || n != 2 {
		t.Errorf("got %d, %v, want 2", n, err)
	}
	if err := readFields(path, map[string]*int64{"bytes": &n}); err == nil {
		t.Error("part of a name was accepted")
	}
}
