package savedsettings

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/runtime/settings"
)

// member has the settings a and b, which range from 0 to 9. A flag has set a to 1.
type member struct {
	a, b     atomic.Int64
	registry *settings.Registry
	file     *File
	warnings *observer.ObservedLogs
}

func start(dir string) *member {
	m := &member{registry: settings.New(settings.Config{Origin: func(name string) settings.Origin {
		if name == "a" {
			return settings.FromFlag
		}
		return settings.FromDefault
	}})}
	m.a.Store(1)
	m.registry.Add(settings.Number("a", settings.Messages, 0, 9, "", m.a.Load, m.a.Store),
		settings.Number("b", settings.Messages, 0, 9, "", m.b.Load, m.b.Store))
	core, warnings := observer.New(zap.WarnLevel)
	m.file, m.warnings = Restore(dir, m.registry, zap.New(core)), warnings
	return m
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dataDir(t *testing.T) string {
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "member"), 0o700))
	return dir
}

func TestOnlySavedValuesSurviveARestart(t *testing.T) {
	dir := dataDir(t)
	m := start(dir)
	m.a.Store(5)
	m.b.Store(6)
	must(t, m.file.Save([]string{"a"}))

	m = start(dir)
	if a := m.registry.List()[0]; a.Value != "5" || a.Origin != settings.FromSaved || m.b.Load() != 0 {
		t.Errorf("a is %+v and b is %d", a, m.b.Load())
	}
	if m.warnings.FilterField(zap.String("configured", "1")).Len() != 1 {
		t.Errorf("no warning about the overridden flag: %v", m.warnings.All())
	}
}

func TestSavingTheConfiguredValueRemovesTheEntry(t *testing.T) {
	dir := dataDir(t)
	for _, value := range []int64{5, 1} {
		m := start(dir)
		m.a.Store(value)
		must(t, m.file.Save([]string{"a"}))
	}
	if files, err := os.ReadDir(filepath.Join(dir, "member")); err != nil || len(files) > 0 {
		t.Errorf("the directory has %v: %v", files, err)
	}
}

func TestUnusableEntriesAreSkippedAndKept(t *testing.T) {
	dir := dataDir(t)
	must(t, os.WriteFile(filepath.Join(dir, Name), []byte(`{"a": "10", "b": "2", "future": "x"}`), 0o600))
	m := start(dir)
	if m.a.Load() != 1 || m.b.Load() != 2 || m.warnings.FilterMessage("ignored a saved setting").Len() != 2 {
		t.Errorf("a=%d b=%d, warnings %v", m.a.Load(), m.b.Load(), m.warnings.All())
	}
	must(t, m.file.Save([]string{"b"}))
	if text, err := os.ReadFile(filepath.Join(dir, Name)); err != nil || !strings.Contains(string(text), "future") {
		t.Errorf("the file has %s: %v", text, err)
	}
}

func TestFileEditedByHandIsUsed(t *testing.T) {
	dir := dataDir(t)
	must(t, os.WriteFile(filepath.Join(dir, Name), []byte("\ufeff{\"a\": [3],\r\n \"b\": 2 }\r\n"), 0o600))
	m := start(dir)
	if m.a.Load() != 1 || m.b.Load() != 2 || m.warnings.FilterMessage("ignored a saved setting").Len() != 1 {
		t.Errorf("a=%d b=%d, warnings %v", m.a.Load(), m.b.Load(), m.warnings.All())
	}
}

func TestDamagedFileIsNeitherUsedNorOverwritten(t *testing.T) {
	for _, damaged := range []string{"", "null", `["b", "2"]`, `{"b": "2"`} {
		dir := dataDir(t)
		must(t, os.WriteFile(filepath.Join(dir, Name), []byte(damaged), 0o600))
		m := start(dir)
		if m.b.Load() != 0 || m.warnings.Len() != 1 {
			t.Errorf("%q: b=%d, warnings %v", damaged, m.b.Load(), m.warnings.All())
		}
		err := m.file.Save([]string{"b"})
		if text, _ := os.ReadFile(filepath.Join(dir, Name)); err == nil || string(text) != damaged {
			t.Errorf("%q: saving returned %v and left %q", damaged, err, text)
		}
	}
}

func TestFileOfAnOlderReleaseStaysInUse(t *testing.T) {
	dir := dataDir(t)
	must(t, os.WriteFile(filepath.Join(dir, "member", Name), []byte(`{"b": "9"}`), 0o600)) // from before a rollback
	must(t, os.WriteFile(filepath.Join(dir, Name), []byte(`{"b": "2"}`), 0o600))
	m := start(dir)
	if m.b.Swap(3) != 2 {
		t.Error("the older release's value was not restored")
	}
	must(t, m.file.Save([]string{"b"}))
	if text, err := os.ReadFile(filepath.Join(dir, Name)); err != nil || !strings.Contains(string(text), `"3"`) {
		t.Errorf("the older release would read %s: %v", text, err)
	}
	m.b.Store(0)
	must(t, m.file.Save([]string{"b"}))
	if b := start(dir).b.Load(); b != 0 {
		t.Errorf("b is %d after its entry was removed", b)
	}
}
