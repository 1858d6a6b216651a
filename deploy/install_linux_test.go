package deploy

import (
	"debug/buildinfo"
	"debug/elf"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/runtime/longtest"
	"sluice/server/config"
)

// Installs Sluice from a clone and from a release archive, deletes the source, and follows the README with each.
func TestInstalledProgramRunsTheReadme(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	need(t, "bash", "tar")
	etcdctl := process.NeedOracle(t).Etcdctl
	jaeger, err := process.JaegerProgram()
	if err != nil {
		process.SkipMissing(t, err)
	}
	url, commit := publishWorkingTree(t)

	source, fromClone := t.TempDir(), t.TempDir()
	install := strings.Replace(readmeCommand(t, "Install", "git clone URL "), "URL", url, 1)
	run(t, source, append([]string{"GOBIN=" + fromClone}, buildEnviron...), "bash", "-c", install)
	dist := buildRelease(t, onlyMatch(t, source, "*"), "-arch", runtime.GOARCH, "-deb=false")
	fromArchive := installArchive(t, onlyMatch(t, dist, "sluice-"+config.Own+"-linux-"+runtime.GOARCH+".tar.gz"))
	if err := os.RemoveAll(source); err != nil {
		t.Fatal(err)
	}

	for name, bin := range map[string]string{"clone": fromClone, "archive": fromArchive} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantText(t, "--version", run(t, bin, nil, "./sluice", "--version"),
				"etcd Version: "+config.Version+"\nGit SHA: sluice-"+config.Own+"+"+commit+"\n")
			if err := os.Symlink(etcdctl, filepath.Join(bin, "etcdctl")); err != nil {
				t.Fatal(err)
			}
			followReadme(t, bin, jaeger)
		})
	}
}

// installArchive unpacks and checks an archive, and returns a directory that holds only its program.
func installArchive(t *testing.T, archive string) (bin string) {
	t.Helper()
	unpacked, bin := t.TempDir(), t.TempDir()
	run(t, unpacked, nil, "tar", "-xzf", archive)
	top := onlyMatch(t, unpacked, "*")
	for _, name := range []string{
		"README.md", "docs/deployment.md", "deploy/sluice.service", "deploy/sluice.env", "deploy/sluice.sysusers",
	} {
		onlyMatch(t, top, name)
	}
	program := filepath.Join(bin, "sluice")
	if err := os.Rename(filepath.Join(top, "sluice"), program); err != nil {
		t.Fatal(err)
	}
	wantStatic(t, program)

	info, err := buildinfo.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	headings := []string{info.GoVersion + ": LICENSE\n"}
	for _, dependency := range info.Deps {
		headings = append(headings, "\n"+dependency.Path+" "+dependency.Version+": ")
	}
	wantText(t, "THIRD-PARTY-NOTICES", string(read(t, filepath.Join(top, "THIRD-PARTY-NOTICES"))), headings...)
	return bin
}

func wantStatic(t *testing.T, program string) {
	t.Helper()
	file, err := elf.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	for _, segment := range file.Progs {
		if segment.Type == elf.PT_INTERP {
			t.Errorf("%s is dynamically linked", program)
		}
	}
}
