package condition

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// shippedSource returns the Go files of the program.
func shippedSource(t *testing.T) string {
	var all strings.Builder
	root := os.DirFS("../..")
	for _, dir := range []string{"internal", "runtime", "server", "stages"} {
		err := fs.WalkDir(root, dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(root, path)
			all.Write(source)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all.String()
}

func TestEveryKindIsDeclaredOnceAndReported(t *testing.T) {
	source := shippedSource(t)
	constants := regexp.MustCompile(`(\w+) +Kind = "([\w-]+)"`).FindAllStringSubmatch(read(t, "kinds.go"), -1)
	if len(constants) != len(table) {
		t.Errorf("%d constants and %d rows", len(constants), len(table))
	}
	for _, c := range constants {
		if rank := Kind(c[2]).rank(); rank == len(table) || table[rank].Meaning == "" {
			t.Errorf("%s needs a row with its meaning", c[1])
		}
		if !regexp.MustCompile(`condition\.` + c[1] + `\.(Warn|Bad|At)\(`).MatchString(source) {
			t.Errorf("nothing reports %s", c[1])
		}
	}
}

func TestEveryRunbookExists(t *testing.T) {
	headings := strings.ReplaceAll(strings.ToLower(read(t, "../../docs/runbooks.md")), " ", "-")
	var anchors []string
	for _, s := range table {
		anchors = append(anchors, s.Runbook)
	}
	for _, match := range regexp.MustCompile(`\bSee\("([^"]*)"\)`).FindAllStringSubmatch(shippedSource(t), -1) {
		anchors = append(anchors, match[1])
	}
	for _, anchor := range anchors {
		if !strings.Contains(headings, "\n###-"+anchor+"\n") {
			t.Errorf("docs/runbooks.md has no section %q", anchor)
		}
	}
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
