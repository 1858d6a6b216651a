package need

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"sluice/bench/programs"
)

var configParser = sync.OnceValues(func() (string, error) {
	source, err := os.ReadFile(filepath.Join(programs.Root(), "bench", "oracle", "parseconfig", "main.go"))
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "sluice-oracle", programs.OracleVersion)
	name := fmt.Sprintf("parseconfig-%.6x", sha256.Sum256(source)) // an edit causes a rebuild
	err = programs.Provide(dir, "bench/oracle", map[string]string{name: "./parseconfig"}, "-ldflags=-s -w")
	return filepath.Join(dir, name), err
})
