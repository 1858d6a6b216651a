package need

import (
	"fmt"
	"os"
	"path/filepath"

	"sluice/bench/programs"
)

// olderVersions has the release that each module in tests/tools/older builds. 3.5.16 does not record promotions in its
// database.
var olderVersions = map[string]string{"3.5": "3.5.16", "3.6": "3.6.5"}

// older returns the programs of etcd 3.4, 3.5 or 3.6.
//
// 3.5 and 3.6 are built into the user's cache directory on first use, and have no etcdctl. 3.4 has no etcdutl, and
// comes from Debian's packages, which .ci/run unpacks into that directory.
func older(release string) (programs.Tools, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return programs.Tools{}, fmt.Errorf("find a directory for etcd %s: %w", release, err)
	}
	version, built := olderVersions[release]
	if !built {
		dir := filepath.Join(cache, "sluice-etcd-"+release, "usr", "bin")
		tools := programs.Tools{Etcd: filepath.Join(dir, "etcd"), Etcdctl: filepath.Join(dir, "etcdctl")}
		if _, err := os.Stat(tools.Etcdctl); err != nil {
			err = fmt.Errorf("%w: unpack Debian's etcd-server and etcd-client as .ci/run does", errNotInstalled)
			return programs.Tools{}, err
		}
		return tools, nil
	}
	dir := filepath.Join(cache, "sluice-older", version)
	packages := map[string]string{"etcd": "go.etcd.io/etcd/" + "server/v3", "etcdutl": "go.etcd.io/etcd/etcdutl/v3"}
	// Their speed does not matter, and they compile faster without inlining.
	module := "tests/tools/older/etcd" + release
	err = programs.Provide(dir, module, packages, "-ldflags=-s", "-gcflags=all=-l -dwarf=false", "-gcflags=std=")
	return programs.Tools{Etcd: filepath.Join(dir, "etcd"), Etcdutl: filepath.Join(dir, "etcdutl")}, err
}
