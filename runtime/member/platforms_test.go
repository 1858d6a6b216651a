//go:build integration || long

package member

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/external"
	"sluice/tests/testkit/longtest"
)

// listedPackage is a package as go list describes it.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // for the standard library's vendored packages
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// Type-checking finds missing platform files and constants that overflow 32 bits in seconds. Cross-compiling the
// daemon and its dependencies takes minutes for each platform.
func TestDaemonTypeChecksOnOtherPlatforms(t *testing.T) {
	longtest.OnlyWithoutRace(t)
	external.Need(t)
	for goos, goarch := range map[string]string{"darwin": "arm64", "linux": "386"} {
		list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap",
			"sluice/server")
		list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
		list.Stderr = t.Output()
		out, err := list.Output()
		if err != nil {
			t.Fatalf("list the packages for %s/%s: %v", goos, goarch, err)
		}
		checked, fset := map[string]*types.Package{"unsafe": types.Unsafe}, token.NewFileSet()
		for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); { // dependencies come first
			var p listedPackage
			if err := packages.Decode(&p); err != nil {
				t.Fatal(err)
			}
			if err := typeCheck(fset, p, goarch, checked); err != nil {
				t.Fatalf("%s/%s: %v", goos, goarch, err)
			}
		}
		if checked["sluice/server"] == nil {
			t.Fatalf("%s/%s: the daemon was not checked", goos, goarch)
		}
	}
}

// typeCheck adds p to checked. It skips the function bodies of other modules.
func typeCheck(fset *token.FileSet, p listedPackage, goarch string, checked map[string]*types.Package) error {
	if checked[p.ImportPath] != nil {
		return nil
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	config := types.Config{
		Sizes: types.SizesFor("gc", goarch), IgnoreFuncBodies: !strings.HasPrefix(p.ImportPath, "sluice/"),
		Importer: importerFunc(func(path string) (*types.Package, error) {
			if vendored, ok := p.ImportMap[path]; ok {
				path = vendored
			}
			return checked[path], nil
		}),
	}
	var err error
	checked[p.ImportPath], err = config.Check(p.ImportPath, fset, files, nil)
	return err
}
