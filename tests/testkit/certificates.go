package testkit

import (
	"os"
	"path/filepath"
	"testing"

	"sluice/tests/testkit/pki"
)

// TLSFlags writes a certificate, its key and a CA to files, and returns the flags that make a member use them. prefix
// is "--" for client connections and "--peer-" for peer connections.
func TLSFlags(t testing.TB, prefix string, ca, own *pki.Identity) (flags []string) {
	t.Helper()
	dir := t.TempDir()
	for name, pem := range map[string][]byte{"trusted-ca": ca.CertPEM, "cert": own.CertPEM, "key": own.KeyPEM} {
		path := filepath.Join(dir, name)
		Check(t, os.WriteFile(path, pem, 0o600))
		flags = append(flags, prefix+name+"-file="+path)
	}
	return flags
}
