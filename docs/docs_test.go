package docs

import (
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	repository = os.DirFS("..")

	fencedCode   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	inlineCode   = regexp.MustCompile("`[^`\n]*`")
	link         = regexp.MustCompile(`\[([^\[\]]*)\]\(([^)\s]+)[^)]*\)`)
	heading      = regexp.MustCompile(`(?m)^#{1,6} +(.*\S)`)
	notInAnchors = regexp.MustCompile(`[^\pL\pN _-]`)
)

// pages returns the text of every Markdown file by its path. It skips hidden, generated and test data directories.
func pages(t *testing.T, root fs.FS) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch base := path.Base(name); {
		case name != "." && (base[0] == '.' || base == "testdata" || base == "dist" || path.Ext(base) == ".etcd"):
			if entry.IsDir() {
				return fs.SkipDir
			}
		case err == nil && !entry.IsDir() && path.Ext(name) == ".md":
			var text []byte
			text, err = fs.ReadFile(root, name)
			found[name] = string(text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// links returns the destinations of the links and images outside code.
func links(text string) (destinations []string) {
	text = inlineCode.ReplaceAllString(fencedCode.ReplaceAllString(text, ""), "")
	for _, match := range link.FindAllStringSubmatch(text, -1) {
		destinations = append(destinations, match[2])
	}
	return destinations
}

// anchors returns the fragments that GitHub generates for a page's headings.
func anchors(text string) (fragments []string) {
	seen := map[string]int{}
	for _, match := range heading.FindAllStringSubmatch(fencedCode.ReplaceAllString(text, ""), -1) {
		title := strings.ToLower(link.ReplaceAllString(match[1], "$1"))
		fragment := strings.ReplaceAll(notInAnchors.ReplaceAllString(title, ""), " ", "-")
		seen[fragment]++
		if seen[fragment] > 1 {
			fragment = fmt.Sprintf("%s-%d", fragment, seen[fragment]-1)
		}
		fragments = append(fragments, fragment)
	}
	return fragments
}

// brokenLinks returns "page: destination" for each relative link whose file or heading does not exist.
func brokenLinks(t *testing.T, root fs.FS) (broken []string) {
	t.Helper()
	all := pages(t, root)
	resolves := func(page, destination string) bool {
		u, err := url.Parse(destination)
		if err != nil || u.IsAbs() {
			return err == nil
		}
		if u.Path != "" {
			page = path.Join(path.Dir(page), u.Path)
		}
		if text, ok := all[page]; ok {
			return u.Fragment == "" || slices.Contains(anchors(text), u.Fragment)
		}
		_, err = fs.Stat(root, page)
		return err == nil
	}
	for page, text := range all {
		for _, destination := range links(text) {
			if !resolves(page, destination) {
				broken = append(broken, page+": "+destination)
			}
		}
	}
	slices.Sort(broken)
	return broken
}

func TestRelativeLinksResolve(t *testing.T) {
	for _, broken := range brokenLinks(t, repository) {
		t.Errorf("broken link in %s", broken)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	root := fstest.MapFS{
		"README.md": {Data: []byte("# Top\n[ok](#top) [ok](docs/a.md#12-the-x-flag) [ok](docs/a.md#twice-1) [ok](docs)\n" +
			"[ok](https://example.com/x.md) `[code](no.md)` [two\nlines](gone.md) ![picture](gone.png)\n" +
			"[`code`](docs/a.md#comment)\n")},
		"docs/a.md": {Data: []byte("## 1.2 The `x` flag\n## Twice\n## Twice\n```sh\n# comment\n[code](no.md)\n```\n" +
			"[ok](../README.md#top) [bad](#top)\n")},
	}
	want := []string{"README.md: docs/a.md#comment", "README.md: gone.md", "README.md: gone.png", "docs/a.md: #top"}
	if got := brokenLinks(t, root); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReadmeTableListsEveryPage(t *testing.T) {
	all := pages(t, repository)
	var listed []string
	for line := range strings.Lines(all["README.md"]) {
		if strings.HasPrefix(line, "|") {
			listed = append(listed, links(line)...)
		}
	}
	for page := range all {
		if strings.HasPrefix(page, "docs/") && !slices.Contains(listed, page) {
			t.Errorf("%s is missing from the README's table of pages", page)
		}
	}
}
