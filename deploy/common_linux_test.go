package deploy

import (
	"debug/buildinfo"
	"debug/elf"
	"flag"
	"path/filepath"
	"strings"
	"testing"

	"sluice/server/config"
)

var _ = flag.Bool("deb", false, "build the Debian package and install it in a temporary directory")

// wantPrograms checks that the programs are static, and that the notices cover every module in them.
func wantPrograms(t *testing.T, bin, notices string, programs ...string) {
	t.Helper()
	var headings []string
	for _, name := range programs {
		if name == "etcdctl" || name == "etcdutl" {
			wantText(t, name+" version", run(t, bin, nil, "./"+name, "version"), name+" version: "+config.Version)
			headings = append(headings, "\ngo.etcd.io/etcd/"+name+"/v3 v"+config.Version+": LICENSE\n")
		}
		wantStatic(t, filepath.Join(bin, name))
		info, err := buildinfo.ReadFile(filepath.Join(bin, name))
		if err != nil {
			t.Fatal(err)
		}
		headings = append(headings, info.GoVersion+": LICENSE\n")
		for _, dependency := range info.Deps {
			headings = append(headings, "\n"+dependency.Path+" "+dependency.Version+": ")
		}
	}
	wantText(t, "THIRD-PARTY-NOTICES", string(read(t, notices)), headings...)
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

// commandsUnder returns the sh blocks of one section of a page.
func commandsUnder(t *testing.T, page, heading string, count int) []string {
	t.Helper()
	return commandsIn(t, string(read(t, "../docs/"+page)), heading, count)
}

// commandsIn is commandsUnder for the text of a page.
func commandsIn(t *testing.T, text, heading string, count int) (blocks []string) {
	t.Helper()
	_, section, _ := strings.Cut(text, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, match := range shellBlock.FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) != count {
		t.Fatalf("the page has %d blocks under %q, want %d", len(blocks), heading, count)
	}
	return blocks
}
