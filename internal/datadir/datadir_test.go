package datadir

import (
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the table to the manual")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestManualHasTheTable(t *testing.T) {
	const page, heading = "../../docs/contract/files.md", "| File | Content |"
	want := heading + " If it is unreadable | Copy | Delete |\n|---|---|---|---|---|\n"
	for _, f := range Files() {
		if f.Meaning == "" || f.Unreadable == "" || f.Copy == "" || f.Delete == "" {
			t.Errorf("the row of %s is incomplete", f.Name)
		}
		var paths []string
		for _, dir := range f.Dirs {
			paths = append(paths, "`"+path.Join(string(dir), f.Name)+"`")
		}
		want += fmt.Sprintf("| %s | %s | %s | %s | %s |\n", strings.Join(paths, ", "), f.Meaning, f.Unreadable, f.Copy, f.Delete)
	}
	text, err := os.ReadFile(page)
	must(t, err)
	introduction, _, _ := strings.Cut(string(text), heading)
	if *rewrite {
		must(t, os.WriteFile(page, []byte(introduction+want), 0o644))
	} else if string(text) != introduction+want {
		t.Error("run go generate ./internal/datadir")
	}
}

func TestOnlyListedNamesAreKnownAndOnlyInTheirDirectory(t *testing.T) {
	for name, want := range map[string]bool{
		"fence": true, "fence.new": true, "notice.tmp": true, "db": true, "0000000000000002-0000000000000009.snap": true,
		"fence.tmp": false, "admin.sock": false, "another": false,
	} {
		if got := Known(Snap, name); got != want {
			t.Errorf("%s is known: %t", name, got)
		}
	}
}

func TestMissingFileDiffersFromAnUnreadableOne(t *testing.T) {
	dir, value := t.TempDir(), 0
	if found, err := ReadJSON(dir, Notice, &value); found || err != nil {
		t.Errorf("a missing file: %t, %v", found, err)
	}
	must(t, WriteJSON(dir, Notice, 7))
	if found, err := ReadJSON(dir, Notice, &value); !found || err != nil || value != 7 {
		t.Errorf("a good file: %t, %v, %d", found, err, value)
	}
	file := filepath.Join(dir, Notice)
	for name, damage := range map[string]func() error{
		"empty":         func() error { return Write(dir, Notice, nil) },
		"a directory":   func() error { return os.Mkdir(file, 0o700) },
		"dangling link": func() error { return os.Symlink("nowhere", file) },
	} {
		must(t, Remove(dir, Notice))
		must(t, Remove(dir, Notice))
		must(t, damage())
		if found, err := ReadJSON(dir, Notice, &value); !found || !strings.Contains(fmt.Sprint(err), file) {
			t.Errorf("%s: %t, %v", name, found, err)
		}
	}
}
