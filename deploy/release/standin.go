package main

import (
	"fmt"
	"os"
	"path/filepath"

	"sluice/server/config"
)

// standInFiles maps the files of the archive with etcd's layout to those of the bundle.
var standInFiles = map[string]string{
	"etcd": "sluice", "etcdctl": "etcdctl", "etcdutl": "etcdutl", "THIRD-PARTY-NOTICES": "THIRD-PARTY-NOTICES",
}

const standInReadme = `This is not a release of the etcd project. It has the same layout, for installers.

etcd is Sluice %s, which replaces etcd %s. Its manual is in %s.tar.gz.
etcdctl and etcdutl are the etcd project's. THIRD-PARTY-NOTICES has the licences.
`

// standInArchive writes an archive with the name and layout of etcd's beside the bundle, and returns its path. The name
// has etcd's version, because installers look for that same text in the output of etcd --version.
func (b *bundle) standInArchive() (string, error) {
	dir := filepath.Join(filepath.Dir(b.dir), "etcd-v"+config.Version+"-linux-"+b.arch)
	readme := filepath.Join(dir, "README.md")
	text := fmt.Appendf(nil, standInReadme, config.Own, config.Version, filepath.Base(b.dir))
	if err := writeFile(readme, text, 0o644); err != nil {
		return "", err
	}
	for name, source := range standInFiles {
		if err := os.Link(filepath.Join(b.dir, source), filepath.Join(dir, name)); err != nil {
			return "", err
		}
	}
	if err := os.Chmod(dir, 0o755); err != nil { // created with the umask applied
		return "", err
	}
	for _, path := range []string{readme, dir} {
		if err := os.Chtimes(path, b.committed, b.committed); err != nil {
			return "", err
		}
	}
	return archive(dir)
}
