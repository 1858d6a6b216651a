package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// noticeName matches files such as LICENSE, LICENSE.txt, LICENSE-MIT, NOTICE and PATENTS.
var noticeName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|copyright|notice|patents)([-._].*)?$`)

// component is a module, or Go itself, with code in a program.
type component struct {
	root     string
	packages []string // directories below root
}

// writeNotices writes the licence and notice files of Go and of every module that is linked into a program.
func writeNotices(root, arch, path string) error {
	components := map[string]component{}
	for _, p := range programs {
		if err := p.addComponents(root, arch, components); err != nil {
			return err
		}
	}
	text, err := renderNotices(components)
	if err != nil {
		return err
	}
	return writeFile(path, text, 0o644)
}

// addComponents adds the program's components by name and version.
func (p program) addComponents(root, arch string, components map[string]component) error {
	module := filepath.Join(root, p.module)
	env, err := output(goCommand(module, "linux", arch, "env", "GOVERSION", "GOROOT"))
	if err != nil {
		return err
	}
	goVersion, goRoot, _ := strings.Cut(env, "\n")
	list, err := output(goCommand(module, "linux", arch, "list", "-deps", buildTags, "-json=Dir,Module", p.pkg))
	if err != nil {
		return err
	}
	for decoder := json.NewDecoder(strings.NewReader(list)); decoder.More(); {
		var pkg struct {
			Dir    string
			Module *struct { // nil in the standard library
				Path, Version, Dir string
				Main               bool
			}
		}
		if err := decoder.Decode(&pkg); err != nil {
			return fmt.Errorf("read the output of go list: %w", err)
		}
		name, dir := "Go runtime and standard library "+goVersion, goRoot
		if m := pkg.Module; m != nil {
			if m.Main {
				continue
			}
			name, dir = m.Path+" "+m.Version, m.Dir
		}
		components[name] = component{dir, append(components[name].packages, pkg.Dir)}
	}
	return nil
}

// renderNotices fails if a component has no licence file, rather than leave it out.
func renderNotices(components map[string]component) ([]byte, error) {
	text := []byte("The programs sluice (also installed as etcd), etcdctl and etcdutl contain the\n" +
		"following third-party software.\n" +
		"etcdctl and etcdutl are the etcd project's, built from its unmodified source.\n" +
		"These notices apply to that software, not to Sluice's own code.\n")
	rule := strings.Repeat("=", 80)
	for _, name := range slices.Sorted(maps.Keys(components)) {
		c := components[name]
		files, err := c.noticeFiles()
		if err != nil {
			return nil, err
		}
		if len(files) == 0 {
			return nil, fmt.Errorf("%s has no licence file in %s", name, c.root)
		}
		for _, file := range files {
			content, err := os.ReadFile(filepath.Join(c.root, file))
			if err != nil {
				return nil, err
			}
			content = bytes.TrimRight(content, "\r\n")
			text = fmt.Appendf(text, "\n%s\n%s: %s\n%s\n\n%s\n", rule, name, file, rule, content)
		}
	}
	return text, nil
}

// noticeFiles returns paths relative to c.root. It searches each linked package and its parents, because code that a
// module has copied from elsewhere keeps its own licence.
func (c component) noticeFiles() ([]string, error) {
	dirs := map[string]bool{".": true}
	for _, pkg := range c.packages {
		dir, err := filepath.Rel(c.root, pkg)
		if err != nil {
			return nil, err
		}
		for ; !dirs[dir]; dir = filepath.Dir(dir) {
			dirs[dir] = true
		}
	}
	var files []string
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		entries, err := os.ReadDir(filepath.Join(c.root, dir))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !e.IsDir() && noticeName.MatchString(e.Name()) && filepath.Ext(e.Name()) != ".go" {
				files = append(files, filepath.Join(dir, e.Name()))
			}
		}
	}
	return files, nil
}
