package rules

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

func TestShippedCodeReadsNoFileWithoutALimit(t *testing.T) {
	// These are not shipped, or read only the kernel's files and their own.
	exempt := []string{testkitRoom, "tests/", "deploy/", "bench/", "internal/cgroup/", "server/config/host.go"}
	sources(t, func(path string, fset *token.FileSet, file *ast.File) {
		if strings.HasSuffix(path, "_test.go") ||
			slices.ContainsFunc(exempt, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
			return
		}
		for node := range ast.Preorder(file) {
			selector, ok := node.(*ast.SelectorExpr)
			if ok && types.ExprString(selector) == "os.ReadFile" {
				t.Errorf("%s: read files with internal/durable/smallfile", fset.Position(node.Pos()))
			}
		}
	})
}
