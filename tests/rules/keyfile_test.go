package rules

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// These functions and fields make a library read PEM, and it would silently skip parts of a file.
func TestKeyFilesHaveOneReader(t *testing.T) {
	functions := []string{"pem.Decode", "tls.LoadX509KeyPair", "tls.X509KeyPair", "tlsutil.NewCertPool", "tlsutil.NewCert"}
	fields := map[string][]string{
		"transport.TLSInfo":     {"CertFile", "KeyFile", "ClientCertFile", "ClientKeyFile", "TrustedCAFile", "CRLFile"},
		"clientv3.SecureConfig": {"Cert", "Key", "Cacert"},
	}
	// The others read only what they have generated.
	exempt := []string{"internal/keyfile/", testkitRoom, "tests/", "bench/process/"}
	sources(t, func(path string, fset *token.FileSet, file *ast.File) {
		if strings.HasSuffix(path, "_test.go") ||
			slices.ContainsFunc(exempt, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
			return
		}
		for node := range ast.Preorder(file) {
			reads := false
			switch n := node.(type) {
			case *ast.SelectorExpr:
				reads = slices.Contains(functions, types.ExprString(n)) || n.Sel.Name == "AppendCertsFromPEM" ||
					strings.HasSuffix(n.Sel.Name, "TLSFromFile")
			case *ast.CompositeLit:
				reads = n.Type != nil && slices.ContainsFunc(n.Elts, func(e ast.Expr) bool {
					pair, ok := e.(*ast.KeyValueExpr)
					return ok && slices.Contains(fields[types.ExprString(n.Type)], types.ExprString(pair.Key))
				})
			}
			if reads {
				t.Errorf("%s: read certificates and keys with internal/keyfile", fset.Position(node.Pos()))
			}
		}
	})
}
