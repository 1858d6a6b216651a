package mailboxes

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestPeerMailboxIsFoundUnderEveryNameThatIsShown(t *testing.T) {
	for _, name := range []string{"peer-8e9e05c52164694d-log", "peer-ID-log", "peer-etcd-2-log", "peers: log"} {
		if limits, _ := Lookup(name); limits.Capacity != "mailbox-peer-log" {
			t.Errorf("%s: %+v", name, limits)
		}
	}
}

func TestEveryMailboxInTheSourceHasARow(t *testing.T) {
	root, created, count := os.DirFS("../.."), regexp.MustCompile(`mailbox\.Config\{[^}]*Name:\s+"([^"]+)"[,}]`), 0
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(root, path)
		for _, match := range created.FindAllSubmatch(source, -1) {
			count++
			if _, found := Lookup(string(match[1])); !found {
				t.Errorf("%s: add the mailbox %s to internal/mailboxes/table.go", path, match[1])
			}
		}
		return err
	}
	for _, dir := range []string{"runtime", "stages", "tracing"} {
		count = 0
		if err := fs.WalkDir(root, dir, check); err != nil || count == 0 {
			t.Errorf("found %d mailboxes in %s: %v", count, dir, err)
		}
	}
}

func TestEveryMailboxHasACompleteRow(t *testing.T) {
	seen := map[string]bool{}
	for s := range All() {
		switch {
		case seen[s.Name]:
			t.Errorf("mailbox %s has two rows", s.Name)
		case s.Stage == "":
			t.Errorf("mailbox %s needs a Stage, or NoStage", s.Name)
		case (s.Capacity == "") == (s.Reason == ""):
			t.Errorf("mailbox %s needs either a Capacity or a Reason", s.Name)
		case s.Capacity != "" && !strings.HasPrefix(s.Capacity, "mailbox-"):
			t.Errorf("mailbox %s: the name of its Capacity must begin with mailbox-", s.Name)
		case s.Capacity == "" && (s.Bytes != "" || s.Batch != "" || s.FixedBytes || s.Delays != nil):
			t.Errorf("mailbox %s: Bytes, FixedBytes, Batch and Delays need a Capacity", s.Name)
		}
		seen[s.Name] = true
	}
}
