package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"sluice/server/config"
)

// debianVersion includes the commit time, so that apt treats the package of a later commit as an upgrade.
func (b *bundle) debianVersion() string {
	version := fmt.Sprintf("%s+git%s.%.12s", config.Own, b.committed.UTC().Format("20060102150405"), b.commit)
	if b.modified {
		version += ".dirty"
	}
	return version
}

// writeDebianChangelog writes one entry in Debian's format, which refers to the project's changelog.
func (b *bundle) writeDebianChangelog(path, maintainer string) error {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err := fmt.Fprintf(w, "sluice (%s) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- %s  %s\n",
		b.debianVersion(), maintainer, b.committed.UTC().Format(time.RFC1123Z))
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	return writeFile(path, compressed.Bytes(), 0o644)
}

// debianPackage writes a .deb file beside the bundle and returns its path. It adds a debian directory to the bundle,
// so call it after archive.
func (b *bundle) debianPackage(maintainer string) (string, error) {
	work := filepath.Dir(b.dir)
	sources := filepath.Join(b.root, "deploy", "release")
	nfpm := filepath.Join(work, "nfpm") // go build keeps it if it is up to date
	build := goCommand(filepath.Join(sources, "nfpm"), runtime.GOOS, runtime.GOARCH,
		"build", "-trimpath", "-o", nfpm, "github.com/goreleaser/nfpm/v2/cmd/nfpm")
	if _, err := output(build); err != nil {
		return "", err
	}
	debian := filepath.Join(b.dir, "debian")
	if err := os.CopyFS(debian, os.DirFS(filepath.Join(sources, "debian"))); err != nil {
		return "", err
	}
	unit, err := os.ReadFile(filepath.Join(b.dir, "deploy", "sluice.service"))
	if err != nil {
		return "", err
	}
	unit = bytes.ReplaceAll(unit, []byte("/usr/local/"), []byte("/usr/"))
	if err := writeFile(filepath.Join(debian, "sluice.service"), unit, 0o644); err != nil {
		return "", err
	}
	if err := b.writeDebianChangelog(filepath.Join(debian, "changelog.gz"), maintainer); err != nil {
		return "", err
	}

	path := filepath.Join(work, "sluice_"+b.debianVersion()+"_"+b.arch+".deb")
	cmd := command(b.dir, nfpm, "package", "--config=debian/nfpm.yaml", "--packager=deb", "--target="+path)
	cmd.Env = append(cmd.Environ(), "SLUICE_ARCH="+b.arch, "SLUICE_VERSION="+b.debianVersion(),
		"SLUICE_MAINTAINER="+maintainer, fmt.Sprint("SOURCE_DATE_EPOCH=", b.committed.Unix()))
	_, err = output(cmd)
	return path, err
}
