package rules

import (
	"go/ast"
	"go/token"
	"go/types"
	"testing"
)

// After time.Sleep, a test races with the goroutines that wake at the same instant of virtual time.
func TestBubblesSettleAfterTheySleep(t *testing.T) {
	sources(t, func(_ string, fset *token.FileSet, file *ast.File) {
		for node := range ast.Preorder(file) {
			if !calls(node, "bubble.Test") {
				continue
			}
			test := node.(*ast.CallExpr).Args[1]
			ast.Inspect(test, func(n ast.Node) bool {
				if calls(n, "time.Sleep") {
					t.Errorf("%s: call wait.Advance", fset.Position(n.Pos()))
				}
				_, nested := n.(*ast.FuncLit) // it may run on another goroutine
				return n == test || !nested
			})
		}
	})
}

func calls(node ast.Node, function string) bool {
	call, ok := node.(*ast.CallExpr)
	return ok && types.ExprString(call.Fun) == function
}
