package testkit

import (
	"bytes"
	"debug/elf"
	"debug/gosym"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"sluice/bench/programs"
	"sluice/tests/testkit/need"
)

// unixToWall is the number of seconds from 1885 to 1970, which time.Now adds to the system's time.
const unixToWall = 2_682_288_000

// SluiceWithClock returns a copy of the program whose wall clock is ahead by offset. The kit's flags do not apply to it.
//
// Linux has no wall clock per process, and libfaketime does not reach Go programs. The copy therefore has another
// constant in time.Now, which needs no build and also works for a release.
func SluiceWithClock(t testing.TB, offset time.Duration) string {
	t.Helper()
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		need.SkipMissing(t, errors.New("a wrong clock needs Linux on amd64"))
	}
	original, err := programs.Sluice()
	Check(t, err)
	image, err := os.ReadFile(original)
	Check(t, err)
	code, constant := machineCode(t, image, "time.Now"), binary.LittleEndian.AppendUint32(nil, unixToWall)
	if !bytes.Contains(code, constant) {
		t.Fatal("time.Now lacks the expected constant; adapt SluiceWithClock to this version of Go")
	}
	shifted := binary.LittleEndian.AppendUint32(nil, uint32(unixToWall+offset/time.Second))
	copy(code, bytes.ReplaceAll(code, constant, shifted))

	path := filepath.Join(t.TempDir(), "sluice")
	syscall.ForkLock.RLock() // a child forked while the file is open for writing would make it busy
	defer syscall.ForkLock.RUnlock()
	Check(t, os.WriteFile(path, image, 0o700))
	return path
}

// machineCode returns the part of a Go executable that holds a function.
func machineCode(t testing.TB, image []byte, name string) []byte {
	t.Helper()
	file, err := elf.NewFile(bytes.NewReader(image))
	Check(t, err)
	lines, err := file.Section(".gopclntab").Data()
	Check(t, err)
	text := file.Section(".text")
	table, err := gosym.NewTable(nil, gosym.NewLineTable(lines, text.Addr))
	Check(t, err)
	function := table.LookupFunc(name)
	if function == nil {
		t.Fatalf("the program has no function %s", name)
		return nil
	}
	return image[text.Offset:][function.Entry-text.Addr : function.End-text.Addr]
}
