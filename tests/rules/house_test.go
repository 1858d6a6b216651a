package rules

import (
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// layer orders the rooms: imports point to a lower layer, or stay inside one room.
func layer(pkg string) (rank int, room string) {
	parts := strings.Split(pkg, "/")
	switch parts[0] {
	case "internal":
		return -3, parts[0]
	case "mailbox", "docs":
		return -2, parts[0]
	case "tracing": // shows the meters of mailboxes
		return -1, parts[0]
	case "stages":
		if parts[1] == "wire" || parts[1] == "courtesy" { // for all stages
			return 0, "stages/" + parts[1]
		}
		return 1, "stages/" + parts[1]
	case "runtime":
		return 3, "runtime"
	case "server":
		return 4, "server"
	case "tests":
		if len(parts) > 1 && parts[1] == "testkit" {
			return 5, testkitRoom
		}
		return 6, parts[0]
	default:
		return 5, parts[0]
	}
}

// featureOf returns the optional feature that a package belongs to, or "".
func featureOf(pkg string) string {
	rest, below := strings.CutPrefix(pkg, "server/features/")
	if !below {
		return ""
	}
	feature, _, _ := strings.Cut(rest, "/")
	return feature
}

// mayUseFeatures reports whether a file is the list of features, or is needed neither by the program nor by the
// conformance suite.
func mayUseFeatures(path string) bool {
	if strings.HasPrefix(path, "tests/conformance/") || strings.HasPrefix(path, testkitRoom) {
		return false
	}
	return path == "server/features/features.go" || strings.HasSuffix(path, "_test.go") ||
		strings.HasPrefix(path, "tests/") || strings.HasPrefix(path, "bench/diagnoses/")
}

// oracleModule is the reference's daemon.
const oracleModule = "go.etcd.io/etcd/" + "server"

// testkitRoom starts members for tests.
const testkitRoom = "tests/testkit"

// design.md section 1: server -> runtime -> stages -> mailbox, tracing; a stage never imports another one.
// Nothing imports etcd's server.
func TestImportsPointOneWay(t *testing.T) {
	sources(t, func(path string, _ *token.FileSet, file *ast.File) {
		from := filepath.ToSlash(filepath.Dir(path))
		rank, room := layer(from)
		for _, spec := range file.Imports {
			name := strings.Trim(spec.Path.Value, `"`)
			if strings.HasPrefix(name, oracleModule) {
				t.Errorf("%s imports %s: etcd's server is run as a program, never imported", path, name)
			}
			if strings.HasPrefix(name, "go.etcd.io/etcd/client/v3") && rank < 5 && from != "server/discovery" &&
				from != "server/proxy" && from != "server/embed" && !strings.HasSuffix(path, "_test.go") {
				t.Errorf("%s imports %s: the client is for discovery, the proxy, embedding, tests and bench", path, name)
			}
			to, ok := strings.CutPrefix(name, "sluice/")
			if !ok {
				continue
			}
			if feature := featureOf(to); feature != "" && feature != featureOf(from) && !mayUseFeatures(path) {
				t.Errorf("%s imports %s: only server/features/features.go names an optional feature", path, name)
			}
			toRank, toRoom := layer(to)
			forTests := strings.HasPrefix(to, "bench/process") || to == "bench/programs" || toRoom == testkitRoom
			if forTests && (strings.HasSuffix(path, "_test.go") || room == testkitRoom) {
				continue // these are for the tests of all rooms
			}
			if from == "bench/diagnoses" && (to == testkitRoom+"/traces" || to == testkitRoom+"/trials") {
				continue // it scores the critical path and records trials, and is not shipped
			}
			if to == "bench/command" && (path == "server/main.go" || path == "server/cmd/sluice/main.go") {
				continue // the program's subcommands local and bench; no library depends on them
			}
			if room != toRoom && toRank >= rank {
				t.Errorf("%s imports %s: declare the small interface you send to, and let runtime connect it", path, name)
			}
		}
	})
}

// No function hides in an init, and no file grows beyond what one sitting reads.
func TestFileShape(t *testing.T) {
	sources(t, func(path string, fset *token.FileSet, file *ast.File) {
		if strings.HasSuffix(path, "_test.go") || ast.IsGenerated(file) {
			return
		}
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
				t.Errorf("%s: no init: build it where it is used", fset.Position(fn.Pos()))
			}
		}
		data, err := os.ReadFile(filepath.Join(top, filepath.FromSlash(path)))
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(string(data), "\n"); n > 700 {
			t.Errorf("%s has %d lines: cut it where its parts part", path, n)
		}
	})
}

// Bubbles that are made in any other way end the race detector now and then: see package bubble.
func TestBubblesAreMadeInOnePlace(t *testing.T) {
	sources(t, func(path string, fset *token.FileSet, file *ast.File) {
		if strings.HasPrefix(path, testkitRoom+"/bubble") {
			return
		}
		for n := range ast.Preorder(file) {
			if s, ok := n.(*ast.SelectorExpr); ok && types.ExprString(s) == "synctest.Test" {
				t.Errorf("%s: call bubble.Test", fset.Position(s.Pos()))
			}
		}
	})
}

// A bare skip would let a test drop out of CI unnoticed.
func TestOnlyTheHelpersSkipTests(t *testing.T) {
	sources(t, func(path string, fset *token.FileSet, file *ast.File) {
		if path == "tests/testkit/longtest/longtest.go" || path == testkitRoom+"/need/need.go" {
			return
		}
		for node := range ast.Preorder(file) {
			s, ok := node.(*ast.SelectorExpr)
			if ok && slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, s.Sel.Name) &&
				types.ExprString(s.X) != "zap" {
				t.Errorf("%s: use need.SkipMissing, which fails in CI, a build tag or optional.Tests",
					fset.Position(s.Pos()))
			}
		}
	})
}
