package config

import (
	"crypto/fips140"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"
)

// TLSVersion translates "TLS1.2" and "TLS1.3"; the empty text is 0, Go's default.
func TLSVersion(text string) (uint16, error) { return tlsutil.GetTLSVersion(text) }

func checkTLSVersions(c *Config) error {
	low, err := TLSVersion(c.TLSMinVersion)
	if err != nil {
		return err
	}
	high, err := TLSVersion(c.TLSMaxVersion)
	if err != nil {
		return err
	}
	if high != 0 && low > high {
		return fmt.Errorf("min version (%s) is greater than max version (%s)", c.TLSMinVersion, c.TLSMaxVersion)
	}
	if low == tls.VersionTLS13 && len(c.CipherSuites) > 0 {
		return errors.New("cipher suites cannot be configured when only TLS1.3 is enabled")
	}
	return nil
}

// Suites translates --cipher-suites; nil leaves the choice to Go. Go's names are valid, and the two that Go had
// before it followed the registry (without _SHA256), which older manifests use.
func (c *Config) Suites() ([]uint16, error) {
	if len(c.CipherSuites) == 0 {
		return nil, nil
	}
	suites, err := tlsutil.GetCipherSuites(c.CipherSuites)
	if err == nil && fips140.Enforced() && !slices.ContainsFunc(suites, approvedSuite) {
		return nil, errors.New("FIPS mode allows none of the cipher suites: add one with ECDHE and AES-GCM")
	}
	return suites, err
}

// approvedSuite reports whether Go uses a cipher suite in FIPS mode. It ignores the others.
func approvedSuite(id uint16) bool {
	name := tls.CipherSuiteName(id)
	return strings.HasPrefix(name, "TLS_AES_") ||
		strings.HasPrefix(name, "TLS_ECDHE_") && strings.Contains(name, "_AES_") && !strings.HasSuffix(name, "_SHA")
}
