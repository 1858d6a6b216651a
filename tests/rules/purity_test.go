package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strings"
	"testing"
)

// declaration is a type, function or method, with the file that resolves its imports.
type declaration struct {
	node ast.Node
	file *ast.File
	fset *token.FileSet
}

// declarations maps the names of a package's types and functions to their code. Methods belong to their receiver type.
type declarations map[string][]declaration

func (d declarations) add(fset *token.FileSet, file *ast.File) {
	for n := range ast.Preorder(file) {
		var name string
		switch n := n.(type) {
		case *ast.TypeSpec:
			name = n.Name.Name
		case *ast.FuncDecl:
			name = n.Name.Name
			if n.Recv != nil {
				name = identifiers(n.Recv.List[0].Type)[0]
			}
		default:
			continue
		}
		d[name] = append(d[name], declaration{n, file, fset})
	}
}

// identifiers lists the unqualified names in a type expression, leaving out field names.
func identifiers(expr ast.Expr) (names []string) {
	ast.Inspect(expr, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			names = append(names, n.Name)
		case *ast.Field:
			names = append(names, identifiers(n.Type)...)
			return false
		case *ast.SelectorExpr:
			return false
		}
		return true
	})
	return names
}

// impurities checks the methods of core, the methods of the private types it holds, and the functions they call.
// Exported types are skipped: they are messages and handles that the core only passes on.
func (d declarations) impurities() (found []string) {
	names := []string{"core", "newCore"}
	reach := func(name string) {
		if !ast.IsExported(name) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for i := 0; i < len(names); i++ {
		for _, decl := range d[names[i]] {
			if spec, ok := decl.node.(*ast.TypeSpec); ok {
				for _, name := range identifiers(spec.Type) {
					reach(name)
				}
			}
			for n := range ast.Preorder(decl.node) {
				if call, ok := n.(*ast.CallExpr); ok {
					if fn, ok := call.Fun.(*ast.Ident); ok {
						reach(fn.Name)
					}
				}
				if reason := impurity(n, decl.file); reason != "" {
					found = append(found, decl.fset.Position(n.Pos()).String()+": "+names[i]+" "+reason)
				}
			}
		}
	}
	return found
}

// impurity says why a core may not contain n, or returns "".
func impurity(n ast.Node, file *ast.File) string {
	const channel = "uses a channel: append to the core's output instead"
	switch n := n.(type) {
	case *ast.GoStmt:
		return "starts a goroutine: send a message to a named worker instead"
	case *ast.SelectStmt, *ast.SendStmt:
		return channel
	case *ast.UnaryExpr:
		if n.Op == token.ARROW {
			return channel
		}
	case *ast.SelectorExpr:
		switch pkg := importedPackage(n.X, file); pkg {
		case "math/rand", "crypto/rand", "os", "net", "go.uber.org/zap":
			return "uses " + pkg + ": leave that to the shell"
		case "time", "sluice/tracing":
			switch n.Sel.Name {
			case "Now", "Since", "Until", "After", "NewTimer", "NewTicker", "Sleep", "AfterFunc", "Clock":
				return "reads the clock: take the time as an argument"
			}
		}
	}
	return ""
}

// importedPackage returns the import path that expr names, without a /v2 suffix, or "".
func importedPackage(expr ast.Expr, file *ast.File) string {
	id, ok := expr.(*ast.Ident)
	if !ok {
		return ""
	}
	for _, spec := range file.Imports {
		pkg := strings.TrimSuffix(strings.Trim(spec.Path.Value, `"`), "/v2")
		if spec.Name == nil && path.Base(pkg) == id.Name || spec.Name != nil && spec.Name.Name == id.Name {
			return pkg
		}
	}
	return ""
}

// A type named core is a function of its inputs, whichever files hold its methods.
func TestCoresArePure(t *testing.T) {
	packages := map[string]declarations{}
	sources(t, func(name string, fset *token.FileSet, file *ast.File) {
		dir := path.Dir(name)
		if packages[dir] == nil {
			packages[dir] = declarations{}
		}
		if !strings.HasSuffix(name, "_test.go") {
			packages[dir].add(fset, file)
		}
	})
	for _, stage := range []string{"propose", "replicate", "persist", "apply", "watch", "expire"} {
		if len(packages["stages/"+stage]["core"]) == 0 {
			t.Errorf("stage %s has no type named core", stage)
		}
	}
	for _, pkg := range packages {
		for _, problem := range pkg.impurities() {
			t.Error(problem)
		}
	}
}

func TestPurityCheckFollowsReceiverTypes(t *testing.T) {
	const header = `package p; import ("time"; random "math/rand/v2"); type core struct{ parts []*part };`
	for source, want := range map[string]int{
		`func (c *core) step() { time.Now() }`:                  1,
		`func (p part) step() { random.Int() }`:                 1,
		`func (c *core) step() { f() }; func f() { go f() }`:    1,
		`func (c *core) step(in chan int) { <-in }`:             1,
		`func (c *core) step(now time.Time) { now.After(now) }`: 0,
		`func (s *shell) run() { time.Now() }`:                  0,
	} {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "other.go", header+source, 0)
		if err != nil {
			t.Fatal(err)
		}
		pkg := declarations{}
		pkg.add(fset, file)
		if got := pkg.impurities(); len(got) != want {
			t.Errorf("%s: found %q, want %d problems", source, got, want)
		}
	}
}
