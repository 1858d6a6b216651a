package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Readers expect only a test in an if header, and overlook a side effect there.
func TestAddedFilesHideNoStatementInAnIfHeader(t *testing.T) {
	added := addedFiles(t)
	sources(t, func(path string, fset *token.FileSet, file *ast.File) {
		if !added[path] || ast.IsGenerated(file) {
			return
		}
		for _, statement := range hiddenStatements(file) {
			t.Errorf("%s: give this statement its own line; an if header may only declare variables or set an error "+
				"(err, or a name that ends in Err)", fset.Position(statement.Pos()))
		}
	})
}

func TestIfHeaderMayDeclareVariablesOrSetAnError(t *testing.T) {
	for header, want := range map[string]int{
		"if ok":                           0,
		"if n, ok := f(); ok":             0,
		"if n, err = f(); err != nil":     0,
		"if s.closeErr = f(); ok":         0,
		"if errs[i] = f(); ok":            0,
		"if n = f(err); err != nil":       1,
		"if cancel(); err != nil":         1,
		"if n++; ok":                      1,
		"if ok {} else if n += 2; n > 10": 1,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() { "+header+" {} }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(hiddenStatements(file)); got != want {
			t.Errorf("%s: %d hidden statements, want %d", header, got, want)
		}
	}
}

// addedFiles returns the files that .ci/lint covers. A source archive or a shallow clone lacks the history that tells
// them from older files, so it has none. CI cannot lose the rule in that way, because .ci/lint then fails.
func addedFiles(t *testing.T) map[string]bool {
	t.Helper()
	if err := exec.CommandContext(t.Context(), "git", "merge-base", "--is-ancestor", "9183b63", "HEAD").Run(); err != nil {
		t.Logf("no file counts as added, because the git history since the first release is unavailable: %v", err)
		return nil
	}
	list := exec.CommandContext(t.Context(), filepath.Join(top, ".ci", "added"))
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil || len(out) == 0 {
		t.Fatalf(".ci/added lists no files: %v", err)
	}
	added := map[string]bool{}
	for line := range strings.Lines(string(out)) {
		added[strings.TrimSpace(line)] = true
	}
	return added
}

// hiddenStatements returns the statements in if headers that neither declare a variable nor set an error.
func hiddenStatements(file *ast.File) (hidden []ast.Stmt) {
	for node := range ast.Preorder(file) {
		branch, ok := node.(*ast.IfStmt)
		if !ok || branch.Init == nil {
			continue
		}
		assignment, ok := branch.Init.(*ast.AssignStmt)
		if !ok || assignment.Tok != token.DEFINE && !slices.ContainsFunc(assignment.Lhs, namesError) {
			hidden = append(hidden, branch.Init)
		}
	}
	return hidden
}

// namesError recognizes an error by its name, because loading the types would take minutes.
func namesError(target ast.Expr) bool {
	switch target := target.(type) {
	case *ast.Ident:
		name := strings.TrimSuffix(target.Name, "s")
		return name == "err" || strings.HasSuffix(name, "Err")
	case *ast.SelectorExpr:
		return namesError(target.Sel)
	case *ast.IndexExpr:
		return namesError(target.X)
	case *ast.StarExpr:
		return namesError(target.X)
	}
	return false
}
