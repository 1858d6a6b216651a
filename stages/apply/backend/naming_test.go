package backend

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

func TestOneStartCreatesTheDatabaseWithoutHardLinks(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	results := make([]error, 8)
	var starts sync.WaitGroup
	for i := range results {
		temp := path + strconv.Itoa(i)
		if err := os.WriteFile(temp, []byte(strconv.Itoa(i)), fileMode); err != nil {
			t.Fatal(err)
		}
		starts.Go(func() { results[i] = nameIfAbsent(temp, path, func(_, _ string) error { return syscall.EPERM }) })
	}
	starts.Wait()
	winner, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i, err := range results {
		if won := string(winner) == strconv.Itoa(i); won && err != nil || !won && !errors.Is(err, fs.ErrExist) {
			t.Errorf("start %d got %v, and the file is that of start %s", i, err, winner)
		}
	}
}
