// Package savedsettings keeps the values of sluice tune --save in a file of the member directory.
//
// A saved value overrides the flag, variable or file key of the same name. The file never prevents a start: what cannot
// be used is reported and skipped.
package savedsettings

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"go.uber.org/zap"

	"sluice/internal/datadir"
	"sluice/internal/keyfile"
	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/stages/persist/wal"
)

const (
	// Name is the file's name. It holds a JSON object of names and values.
	Name = datadir.Settings
	// TempName is the file's name while it is written. A crash can leave it behind.
	TempName = Name + ".tmp"
)

// File is the saved settings of one member.
type File struct {
	dataDir    string
	registry   *settings.Registry
	configured map[string]settings.Value // what the member starts with if nothing is saved
	unusable   error

	mu sync.Mutex // serializes changes of the file
}

// Restore applies the saved values to a registry that has its configured values.
func Restore(dataDir string, registry *settings.Registry, log *zap.Logger) *File {
	f := &File{dataDir: dataDir, registry: registry, configured: map[string]settings.Value{}}
	log = log.With(zap.String("path", f.path()))
	saved, err := f.read()
	f.unusable = err
	if err != nil {
		log.Warn("ignored the saved settings", zap.Error(err))
	}
	for _, v := range registry.List() {
		f.configured[v.Name] = v
		if value, ok := saved[v.Name]; ok && v.Origin != settings.FromDefault && value != v.Value {
			log.Warn("a saved setting overrides the configured value; to use that, run sluice tune --forget",
				zap.String("setting", v.Name), zap.String("saved", value), zap.String("configured", v.Value),
				zap.String("origin", string(v.Origin)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(saved)) {
		value, ok, err := f.usable(name, saved[name])
		if ok {
			err = errors.Join(err, registry.Restore(settings.Change{Name: name, Value: value}))
		}
		if err != nil {
			log.Warn("ignored a saved setting", zap.String("setting", name), zap.Bool("partly", ok), zap.Error(err))
			f.unusable = errors.Join(f.unusable, err)
		}
	}
	return f
}

// usable returns the part of a saved value that a start applies, if there is one, spelled as the registry does. err
// describes the rest.
func (f *File) usable(name, value string) (_ string, ok bool, err error) {
	if name == "admission-shares" && value != settings.Default {
		rules, err := shares.Usable(value)
		return shares.Format(rules), err == nil || len(rules) > 0, err
	}
	if err := f.registry.Check([]settings.Change{{Name: name, Value: value}}); err != nil {
		return "", false, err
	}
	unit := f.configured[name].Unit
	if n, err := unit.Parse(value); err == nil && unit.Numeric() {
		value = unit.Format(n)
	}
	return value, true, nil
}

// Unusable describes what Restore has skipped, or returns nil.
func (f *File) Unusable() error { return f.unusable }

// Describe fills in what a restart would make of each value.
func (f *File) Describe(values []settings.Value) {
	saved, _ := f.read() // a start ignores a damaged file too
	for i, v := range values {
		configured := f.configured[v.Name]
		restart := settings.Restart{Value: configured.Value, Origin: configured.Origin, Configured: configured.Value}
		if text, found := saved[v.Name]; found {
			if value, ok, _ := f.usable(v.Name, text); ok {
				restart.Value, restart.Origin = value, settings.FromSaved
			}
		}
		values[i].Restart = &restart
	}
}

// Save makes the current values of the named settings durable. A value that equals the configured one needs no entry,
// so saving it removes the entry.
func (f *File) Save(names []string) error {
	return f.update(func(saved map[string]string) {
		for _, name := range names {
			saved[name], _ = f.registry.Get(name)
			if saved[name] == f.configured[name].Value {
				delete(saved, name)
			}
		}
	})
}

// Forget removes the entries of the named settings. Their current values stay.
func (f *File) Forget(names []string) error {
	return f.update(func(saved map[string]string) {
		maps.DeleteFunc(saved, func(name, _ string) bool { return slices.Contains(names, name) })
	})
}

// update rewrites the file. Entries that this release does not know are kept.
func (f *File) update(edit func(saved map[string]string)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	saved, err := f.read()
	if err != nil {
		return fmt.Errorf("%w; repair or delete the file", err)
	}
	edit(saved)
	return f.write(saved)
}

// dirs returns the places of the file, in order of precedence. Sluice 0.3.0 created it in the data directory. There it
// stays in use, so that a rollback finds it.
func (f *File) dirs() []string { return []string{f.dataDir, filepath.Join(f.dataDir, "member")} }

func (f *File) path() (path string) {
	for _, dir := range f.dirs() {
		path = filepath.Join(dir, Name)
		if _, err := os.Lstat(path); err == nil {
			break
		}
	}
	return path
}

func (f *File) read() (map[string]string, error) {
	text, err := keyfile.ReadText(f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return map[string]string{}, nil
	} else if err != nil {
		return nil, err
	}
	var values map[string]json.RawMessage
	if err := json.Unmarshal([]byte(text), &values); err != nil || values == nil {
		return nil, fmt.Errorf(`%s is not a JSON object such as {"name": "value"}`, f.path())
	}
	saved := map[string]string{}
	for name, raw := range values {
		var value string
		if json.Unmarshal(raw, &value) != nil { // a number or a boolean; the registry refuses anything else
			value = string(raw)
		}
		saved[name] = value
	}
	return saved, nil
}

// write replaces the file atomically, or removes it if there is nothing to save.
func (f *File) write(saved map[string]string) error {
	if len(saved) == 0 {
		return f.remove()
	}
	data, err := json.MarshalIndent(saved, "", "  ")
	if err != nil {
		return err
	}
	return datadir.Write(filepath.Dir(f.path()), Name, append(data, '\n'))
}

// remove deletes the file that is in use last, so that it never uncovers an outdated one.
func (f *File) remove() error {
	for _, dir := range slices.Backward(f.dirs()) {
		err := os.Remove(filepath.Join(dir, Name))
		if err == nil {
			err = wal.Disk{}.SyncDir(dir)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
