package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const module = "sluice/"

// tree is one version of the module. Only its declarations are checked, so nothing of it is compiled.
type tree struct {
	dir     string
	sources map[string]*build.Package // by import path, like the next two
	checked map[string]*types.Package
	public  map[string]*types.Package
	foreign types.Importer
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

// load reads the trees. All get the dependencies of the first, as a user's program does after an upgrade.
func load(dirs []string) (trees []*tree, err error) {
	imports := map[string]bool{}
	for _, dir := range dirs {
		t := &tree{
			dir: dir, sources: map[string]*build.Package{},
			checked: map[string]*types.Package{}, public: map[string]*types.Package{},
		}
		if err := filepath.WalkDir(dir, t.addSource); err != nil {
			return nil, err
		}
		for _, source := range t.sources {
			for _, path := range source.Imports {
				imports[path] = true
			}
		}
		trees = append(trees, t)
	}
	maps.DeleteFunc(imports, func(path string, _ bool) bool { return strings.HasPrefix(path, module) })
	foreign, err := compiled(dirs[0], slices.Collect(maps.Keys(imports)))
	if err != nil {
		return nil, err
	}
	for _, t := range trees {
		t.foreign = foreign
		for path := range t.sources {
			if !isInternal(path) {
				if t.public[path], err = t.Import(path); err != nil {
					return nil, fmt.Errorf("%s: %w", t.dir, err)
				}
			}
		}
	}
	return trees, nil
}

func (t *tree) addSource(dir string, entry fs.DirEntry, err error) error {
	if err != nil || !entry.IsDir() || dir == t.dir {
		return err
	}
	_, errModule := os.Stat(filepath.Join(dir, "go.mod"))
	if errModule == nil || entry.Name() == "testdata" || entry.Name()[0] == '.' {
		return filepath.SkipDir
	}
	source, err := build.ImportDir(dir, 0)
	if _, empty := errors.AsType[*build.NoGoError](err); empty || source.IsCommand() {
		return nil
	}
	if len(source.GoFiles) > 0 {
		t.sources[module+filepath.ToSlash(dir[len(t.dir)+1:])] = source
	}
	return err
}

// compiled returns an importer for packages that the module in dir depends on.
func compiled(dir string, paths []string) (types.Importer, error) {
	list := exec.Command("go", "list", "-e", "-export", "-f", "{{.ImportPath}} {{.Export}}")
	list.Args = append(list.Args, paths...)
	list.Dir, list.Stderr = dir, os.Stderr
	out, err := list.Output()
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	}), err
}

// Import implements types.Importer. An internal package is known by its name alone, because users cannot tell where it
// is.
func (t *tree) Import(path string) (*types.Package, error) {
	source := t.sources[path]
	switch {
	case source == nil:
		return t.foreign.Import(path)
	case t.checked[path] != nil:
		return t.checked[path], nil
	}
	positions, files := token.NewFileSet(), []*ast.File(nil)
	for _, name := range source.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(source.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	known := path
	if isInternal(path) {
		known = module + "internal/" + source.Name
	}
	var failure error
	config := types.Config{Importer: t, IgnoreFuncBodies: true, Error: func(err error) {
		// If a declaration of the API needs a dependency that has been dropped, its type shows as changed.
		if !strings.Contains(err.Error(), "could not import") || strings.Contains(err.Error(), "import "+module) {
			failure = errors.Join(failure, err)
		}
	}}
	t.checked[path], _ = config.Check(known, positions, files, nil) // see failure
	return t.checked[path], failure
}
