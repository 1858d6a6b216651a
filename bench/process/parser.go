package process

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"sync"
)

// ConfigParser returns the program bench/oracle/parseconfig, which runs etcd's configuration parser.
func ConfigParser() (string, error) { return configParser() }

var configParser = sync.OnceValues(func() (string, error) {
	source, err := os.ReadFile(filepath.Join(Root(), "bench", "oracle", "parseconfig", "main.go"))
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "sluice-oracle", oracleVersion)
	name := fmt.Sprintf("parseconfig-%.6x", sha256.Sum256(source)) // an edit causes a rebuild
	return filepath.Join(dir, name), provide(dir, "bench/oracle", map[string]string{name: "./parseconfig"}, "-ldflags=-s -w")
})
