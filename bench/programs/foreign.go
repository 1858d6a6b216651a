package programs

import (
	"fmt"
	"os"
	"path/filepath"
)

// Foreign is a program of another project that long tests run beside the daemon.
type Foreign struct {
	Env              string // variable that names a program to take instead
	Name             string
	Folder           string // of the user's cache
	Version          string // names a folder in that: a new version is built anew
	Module           string // that builds it, below tests/tools
	Package, LDFlags string
	Unoptimized      bool // its speed does not matter, so it is compiled a quarter faster, without inlining
}

// VolumeModel returns the program that mounts modelled volumes, building it from tests/tools/volume the first time.
// An environment variable SLUICE_VOLUME names a program to take instead.
func VolumeModel() (string, error) {
	return Foreign{
		Env: "SLUICE_VOLUME", Name: "volume", Folder: "sluice-volume", Version: "3", Module: "volume", Package: ".",
	}.Path()
}

// Path returns the program, building it the first time, which takes minutes.
func (f Foreign) Path() (string, error) {
	if program := os.Getenv(f.Env); program != "" {
		return program, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a folder for %s: %w", f.Name, err)
	}
	dir := filepath.Join(cache, f.Folder, f.Version)
	flags := []string{"-ldflags", f.LDFlags}
	if f.Unoptimized { // the standard library stays shared with other builds
		flags = append(flags, "-gcflags=all=-l -dwarf=false", "-gcflags=std=")
	}
	err = Provide(dir, "tests/tools/"+f.Module, map[string]string{f.Name: f.Package}, flags...)
	return filepath.Join(dir, f.Name), err
}
