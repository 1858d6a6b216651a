package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// top is the module's directory.
const top = "../.."

type source struct {
	path string // with slashes, from top
	fset *token.FileSet
	file *ast.File
}

var parseModule = sync.OnceValues(func() (all []source, err error) {
	fset := token.NewFileSet()
	err = fs.WalkDir(os.DirFS(top), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{"testdata", ".git", "oracle"}, d.Name()):
			return fs.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, ".go"):
			return nil
		}
		file, err := parser.ParseFile(fset, filepath.Join(top, path), nil, parser.ParseComments|parser.SkipObjectResolution)
		all = append(all, source{path, fset, file})
		return err
	})
	return all, err
})

// sources calls fn for every Go file of the module.
func sources(t *testing.T, fn func(path string, fset *token.FileSet, file *ast.File)) {
	t.Helper()
	all, err := parseModule()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		fn(s.path, s.fset, s.file)
	}
}
