package process

import (
	"fmt"
	"os"
	"path/filepath"
)

// foreign is a program of another project that long tests run beside the daemon.
type foreign struct {
	env          string // variable that names a program to take instead
	name         string
	folder       string // of the user's cache
	version      string // names a folder in that: a new version is built anew
	module       string // that builds it, below tests/tools
	pkg, ldflags string
	unoptimized  bool // its speed does not matter, so it is compiled a quarter faster, without inlining
}

// VolumeModel returns the program that mounts modelled volumes, building it from tests/tools/volume the first time.
// An environment variable SLUICE_VOLUME names a program to take instead.
func VolumeModel() (string, error) {
	return foreign{
		env: "SLUICE_VOLUME", name: "volume", folder: "sluice-volume", version: "3", module: "volume", pkg: ".",
	}.build()
}

// build returns the program, building it the first time, which takes minutes.
func (f foreign) build() (string, error) {
	if program := os.Getenv(f.env); program != "" {
		return program, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a folder for %s: %w", f.name, err)
	}
	dir := filepath.Join(cache, f.folder, f.version)
	flags := []string{"-ldflags", f.ldflags}
	if f.unoptimized { // the standard library stays shared with other builds
		flags = append(flags, "-gcflags=all=-l -dwarf=false", "-gcflags=std=")
	}
	return filepath.Join(dir, f.name), provide(dir, "tests/tools/"+f.module, map[string]string{f.name: f.pkg}, flags...)
}
