package backend

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var lockedMapping = regexp.MustCompile(`(?m)^[0-9a-f]+-[0-9a-f]+ .* (/.*)\n(?:[A-Z].*\n)*?VmFlags:.* lo .*$`)

// lockedFiles returns the files in dir that have pages locked in memory.
func lockedFiles(t *testing.T, dir string) map[string]bool {
	mappings, err := os.ReadFile("/proc/self/smaps")
	noError(t, err)
	files := map[string]bool{}
	for _, match := range lockedMapping.FindAllStringSubmatch(string(mappings), -1) {
		if filepath.Dir(match[1]) == dir {
			files[filepath.Base(match[1])] = true
		}
	}
	return files
}

func TestOnlyTheCurrentFileIsLockedInMemory(t *testing.T) {
	// The file grows to the size of a small mapping. An ordinary user may lock only 8 MiB.
	r := start(t, Config{Path: dbPath(t), Mlock: true, MappingBytes: 1 << 20})
	r.Writer().Put(Key, revKey(1, 0), make([]byte, 10_000))
	r.commit(1)
	check := func(when string) {
		t.Helper()
		files := lockedFiles(t, filepath.Dir(r.cfg.Path))
		if len(files) != 1 || !files["db"] {
			t.Errorf("%s, these files are locked: %v", when, files)
		}
	}
	check("at the start")

	temp, err := openTemp(&r.cfg, 0)
	noError(t, err)
	check("beside a copy")
	temp.leave()
	noError(t, removeTemp(temp.path))

	old := r.Acquire()
	noError(t, r.Defragment(t.Context()))
	check("while the replaced file has a reader")
	old.Release()
	// With large pages, the next commit needs a new mapping, which would wait for a newer view than old.
	r.shutInOrder()
	r = start(t, r.cfg)

	r.Writer().Put(Key, revKey(2, 0), make([]byte, 100_000))
	r.commit(2)
	r.Writer().Delete(Key, revKey(2, 0))
	r.commit(3)
	r.shutInOrder()
	r.cfg.DefragBytes = 1
	r = start(t, r.cfg)
	check("after a defragmentation at the start")
}
