package testkit_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/programs"
	"sluice/tests/testkit"
)

// replacements maps the functions of process, programs and need that bypass the kit to those that tests use instead.
var replacements = map[string]string{"New": "Member", "NewCluster": "Describe", "Sluice": "Sluice"}

// bypasses returns the uses of those functions in a file, under whatever name it imports their package.
func bypasses(file *ast.File) (uses []*ast.Ident) {
	packages := map[string]string{
		`"sluice/bench/process"`: "process", `"sluice/bench/programs"`: "programs",
		`"sluice/tests/testkit/need"`: "need",
	}
	var names []string
	for _, spec := range file.Imports {
		name := packages[spec.Path.Value]
		if name != "" && spec.Name != nil {
			name = spec.Name.Name
		}
		names = append(names, name)
	}
	for node := range ast.Preorder(file) {
		if use, ok := node.(*ast.SelectorExpr); ok && replacements[use.Sel.Name] != "" {
			if pkg, ok := use.X.(*ast.Ident); ok && slices.Contains(names, pkg.Name) {
				uses = append(uses, use.Sel)
			}
		}
	}
	return uses
}

// A member that bypasses the kit would ignore -tiny and -transport without failing.
func TestTestsGetMembersFromTheKit(t *testing.T) {
	root, files, scanned := programs.Root(), token.NewFileSet(), 0
	var measuring []string // these measure the daemon with its own defaults
	for _, dir := range []string{"bench", "tests/memory", "tests/outage", "tests/overhead"} {
		measuring = append(measuring, filepath.Join(root, dir))
	}
	testkit.Check(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (slices.Contains(measuring, path) || path != root && entry.Name()[0] == '.'):
			return filepath.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		scanned++
		for _, use := range bypasses(file) {
			t.Errorf("%s: use testkit.%s, not %s", files.Position(use.Pos()), replacements[use.Name], use.Name)
		}
		return nil
	}))
	if scanned == 0 {
		t.Errorf("found no tests under %s", root)
	}
}

func TestABypassIsFoundUnderAnAlias(t *testing.T) {
	const source = `package p; import ref "sluice/bench/process"; var _, _, _ = ref.NewCluster, ref.Command, errors.New`
	file, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
	testkit.Check(t, err)
	if uses := bypasses(file); len(uses) != 1 || uses[0].Name != "NewCluster" {
		t.Errorf("found %v, want NewCluster", uses)
	}
}
