//go:build long

package deploy

import (
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"sluice/server/config"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/releases"
)

// Installs Sluice from a clone and from a release archive, deletes the source, and follows the README with each.
// The steps of etcd's installers share the release, which is slow to build.
// Nothing runs beside the README's commands, because their advice needs spare CPU time.
func TestInstalledProgramRunsTheReadme(t *testing.T) {
	needTools(t, "bash", "tar")
	etcdctl := need.Oracle(t).Etcdctl
	jaegerPath, err := jaeger.Program()
	if err != nil {
		need.SkipMissing(t, err)
	}
	url, commit := publishWorkingTree(t)

	source, fromClone := t.TempDir(), t.TempDir()
	install := readmeCommand(t, "Install", "export CGO_ENABLED") + "\n" +
		strings.Replace(readmeCommand(t, "Install", "git clone URL "), "URL", url, 1)
	run(t, source, append([]string{"GOBIN=" + fromClone}, buildEnviron...), "bash", "-c", install)
	dist := buildRelease(t, onlyMatch(t, source, "*"), "-arch", runtime.GOARCH, "-deb=false")
	fromArchive := installArchive(t, onlyMatch(t, dist, "sluice-"+config.Own+"-linux-"+runtime.GOARCH+".tar.gz"))
	wantSBOM(t, fromArchive, onlyMatch(t, dist, "*.cdx.json"))
	image := checkImages(t, onlyMatch(t, source, "*"))
	if err := os.Symlink(etcdctl, filepath.Join(fromClone, "etcdctl")); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(source); err != nil {
		t.Fatal(err)
	}

	t.Run("chart", func(t *testing.T) {
		needTools(t, "helm")
		out := run(t, dist, noCluster, "helm", "template", "./sluice-"+config.Own+".tgz", withImage)
		wantText(t, "the packaged chart", out, "kind: StatefulSet", "helm.sh/chart: sluice-"+config.Own)
	})
	t.Run("installers", func(t *testing.T) {
		t.Parallel()
		followInstallers(t, standIn{dist: dist, image: image})
	})
	for name, bin := range map[string]string{"clone": fromClone, "archive": fromArchive} {
		t.Run(name, func(t *testing.T) {
			wantText(t, "--version", run(t, bin, nil, "./sluice", "--version"),
				"etcd Version: "+config.Version+"\nGit SHA: sluice-"+config.Own+"+"+commit+"\n")
			followReadme(t, bin, jaegerPath, "../README.md")
		})
	}
}

func TestReleasedReadmeStillWorks(t *testing.T) {
	t.Parallel()
	needTools(t, "bash")
	jaegerPath, err := jaeger.Program()
	if err != nil {
		need.SkipMissing(t, err)
	}
	readme := testkit.ReleasedFile(t, releases.Latest(), "README.md")
	url, _ := publishWorkingTree(t)
	home, bin := t.TempDir(), t.TempDir()
	install := strings.Replace(shellBlock.FindStringSubmatch(readme)[1], "URL", url, 1)
	run(t, home, append([]string{"GOBIN=" + bin}, buildEnviron...), "bash", "-ec", install)
	write(t, filepath.Join(home, "README.md"), readme)
	followReadme(t, bin, jaegerPath, filepath.Join(home, "README.md"))
}

var archivePrograms = []string{"sluice", "etcdctl", "etcdutl"}

// installArchive unpacks and checks an archive, and returns a directory that holds only its programs.
func installArchive(t *testing.T, archive string) (bin string) {
	t.Helper()
	unpacked, bin := t.TempDir(), t.TempDir()
	run(t, unpacked, nil, "tar", "-xzf", archive)
	top := onlyMatch(t, unpacked, "*")
	for _, name := range []string{
		"README.md", "CHANGELOG.md", "docs/production.md",
		"deploy/sluice.service", "deploy/sluice.env", "deploy/sluice.sysusers", "deploy/image.sh",
		"share/man/man1/sluice.1", "share/bash-completion/completions/sluice",
	} {
		onlyMatch(t, top, name)
	}
	for _, name := range archivePrograms {
		if err := os.Rename(filepath.Join(top, name), filepath.Join(bin, name)); err != nil {
			t.Fatal(err)
		}
	}
	wantPrograms(t, bin, filepath.Join(top, "THIRD-PARTY-NOTICES"), archivePrograms...)
	return bin
}

// wantSBOM checks that the bill of materials has the checksum of each program, and lists each module in them once.
func wantSBOM(t *testing.T, bin, path string) {
	t.Helper()
	text := string(read(t, path))
	for _, name := range archivePrograms {
		program := filepath.Join(bin, name)
		info, err := buildinfo.ReadFile(program)
		must(t, err)
		wantText(t, "the SBOM", text, fmt.Sprintf("%x", sha256.Sum256(read(t, program))),
			"pkg:golang/stdlib@"+strings.TrimPrefix(info.GoVersion, "go"))
		for _, m := range append(info.Deps, &info.Main) {
			purl := `"purl": "pkg:golang/` + m.Path + "@" + strings.ReplaceAll(m.Version, "+", "%2B") + `"`
			if n := strings.Count(text, purl); n != 1 && m.Version != "(devel)" {
				t.Errorf("the SBOM has %s %d times", purl, n)
			}
		}
	}
}
