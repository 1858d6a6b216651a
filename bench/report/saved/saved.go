// Package saved reads and writes the JSON files of --json and --against.
package saved

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"sluice/internal/datadir"
	"sluice/internal/keyfile"
)

// Format is the version of the files. Adding a key does not change it.
const Format = 1

// ErrFormat is returned for a file of another format version.
var ErrFormat = errors.New("unknown format")

// Read decodes a results file. It returns nil for an empty path.
func Read[T any](path string) (*T, error) {
	if path == "" {
		return nil, nil
	}
	text, err := keyfile.ReadText(path)
	if err != nil {
		return nil, fmt.Errorf("read earlier results: %w", err)
	}
	data := []byte(text)
	var head struct{ Format int }
	results := new(T)
	if err = json.Unmarshal(data, &head); err == nil && head.Format != Format {
		err = fmt.Errorf("%w %d, want %d", ErrFormat, head.Format, Format)
	}
	if err == nil {
		err = json.Unmarshal(data, results)
	}
	if err != nil {
		return nil, fmt.Errorf("read earlier results: %s: %w", path, err)
	}
	return results, nil
}

// CheckApart refuses paths of which two name one file, so that no output replaces an input or another output. It skips
// empty paths.
func CheckApart(paths ...string) error {
	for i, path := range paths {
		for _, earlier := range paths[:i] {
			info, err := os.Stat(path)
			if path != "" && earlier != "" && (err != nil || info.Mode().IsRegular()) &&
				datadir.Same(resolve(path), resolve(earlier)) {
				return fmt.Errorf("cannot save the results: %s is given twice, and would be overwritten", path)
			}
		}
	}
	return nil
}

// resolve follows the symbolic links of a path whose file need not exist.
func resolve(path string) string {
	const linksMax = 40 // as in Linux
	for range linksMax {
		dir, name := filepath.Split(path)
		dir, err := filepath.EvalSymlinks(cmp.Or(dir, "."))
		if err != nil {
			break
		}
		target, err := os.Readlink(path)
		if err != nil {
			return filepath.Join(dir, name)
		}
		path = target
		if !filepath.IsAbs(target) {
			path = dir + string(filepath.Separator) + target // Join would remove ".." before links are resolved
		}
	}
	return path
}

// CheckWritable reports a file that could not be written after a run. Of these, only results may replace the file of
// --against, earlier. It changes no file, and skips empty paths.
func CheckWritable(earlier, results string, others ...string) error {
	outputs := append([]string{results}, others...)
	if err := cmp.Or(CheckApart(outputs...), CheckApart(append([]string{earlier}, others...)...)); err != nil {
		return err
	}
	for _, path := range outputs {
		info, err := os.Lstat(path)
		exists := err == nil
		if path == "" || exists && !info.Mode().IsRegular() && !info.IsDir() { // opening a pipe would end its reader
			continue
		}
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
		if err == nil {
			err = file.Close()
		}
		if err == nil && !exists {
			err = os.Remove(path)
		}
		if err != nil {
			return fmt.Errorf("cannot save the results: %w", err)
		}
	}
	return nil
}

// Write saves results. It does nothing for an empty path.
func Write[T any](path string, results *T) error {
	if path == "" {
		return nil
	}
	data, err := json.MarshalIndent(results, "", " ")
	if err == nil {
		err = os.WriteFile(path, append(data, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("save results: %w", err)
	}
	return nil
}
