package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var qualifiedName = regexp.MustCompile("`(\\w+\\.\\w+)`")

// mutexHolders returns "package.Name" for each type, variable and function below dir that declares a mutex.
func mutexHolders(t *testing.T, root fs.FS, dir string) (holders []string) {
	t.Helper()
	err := fs.WalkDir(root, dir, func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			declared := declaredName(n)
			if declared != "" && hasMutex(n) {
				holders = append(holders, file.Name.Name+"."+declared)
			}
			return declared == ""
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return holders
}

func declaredName(n ast.Node) string {
	switch n := n.(type) {
	case *ast.TypeSpec:
		return n.Name.Name
	case *ast.ValueSpec:
		return n.Names[0].Name
	case *ast.FuncDecl:
		return n.Name.Name
	}
	return ""
}

func hasMutex(declaration ast.Node) bool {
	for n := range ast.Preorder(declaration) {
		if s, ok := n.(*ast.SelectorExpr); ok && (s.Sel.Name == "Mutex" || s.Sel.Name == "RWMutex") {
			return true
		}
	}
	return false
}

func TestDesignListsEveryMutexOfTheStages(t *testing.T) {
	_, section, _ := strings.Cut(pages(t, repository)["stages/README.md"], "\n## Mutexes\n")
	section, _, _ = strings.Cut(section, "\n#")
	var listed []string
	for _, match := range qualifiedName.FindAllStringSubmatch(section, -1) {
		listed = append(listed, match[1])
	}
	declared := slices.Concat(mutexHolders(t, repository, "mailbox"), mutexHolders(t, repository, "stages"))
	for _, name := range declared {
		if !slices.Contains(listed, name) {
			t.Errorf("%s has a mutex: add it to the section Mutexes of stages/README.md", name)
		}
	}
	for _, name := range listed {
		if !slices.Contains(declared, name) {
			t.Errorf("%s has no mutex: remove it from the section Mutexes of stages/README.md", name)
		}
	}
}

func TestMutexesAreFoundInEveryKindOfDeclaration(t *testing.T) {
	root := fstest.MapFS{
		"a/b/b.go": {Data: []byte(`package b
type field struct{ mu sync.Mutex }
type embedded struct{ *sync.RWMutex }
type none struct{ once sync.Once } // no sync.Mutex
var global sync.Mutex
func local() { var mu sync.Mutex }
`)},
		"a/b/b_test.go": {Data: []byte("package b\nvar inTest sync.Mutex\n")},
	}
	want := []string{"b.field", "b.embedded", "b.global", "b.local"}
	if got := mutexHolders(t, root, "a"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
