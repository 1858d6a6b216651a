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

// component is a module, or Go itself, with code in the program.
type component struct {
	root     string
	packages []string // directories below root
}

// licenceNotices returns the licence and notice files of Go and of every module that is linked into the program.
func licenceNotices(root, arch string) ([]byte, error) {
	components, err := linkedComponents(root, arch)
	if err != nil {
		return nil, err
	}
	return renderNotices(components)
}

// linkedComponents returns the program's components by name and version.
func linkedComponents(root, arch string) (map[string]component, error) {
	env, err := output(goCommand(root, "linux", arch, "env", "GOVERSION", "GOROOT"))
	if err != nil {
		return nil, err
	}
	goVersion, goRoot, _ := strings.Cut(env, "\n")
	list, err := output(goCommand(root, "linux", arch, "list", "-deps", "-json=Dir,Module", mainPackage))
	if err != nil {
		return nil, err
	}
	components := map[string]component{}
	for decoder := json.NewDecoder(strings.NewReader(list)); decoder.More(); {
		var pkg struct {
			Dir    string
			Module *struct { // nil in the standard library
				Path, Version, Dir string
				Main               bool
			}
		}
		if err := decoder.Decode(&pkg); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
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
	return components, nil
}

// renderNotices fails if a component has no licence file, rather than leave it out.
func renderNotices(components map[string]component) ([]byte, error) {
	text := []byte("The sluice program contains the following third-party software.\n" +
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
