package connflags

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

// Secure reports whether the values ask for TLS.
func (f *Flags) Secure() bool {
	return f.CACert != "" || f.Cert != "" || f.SkipVerify || !f.InsecureTransport
}

// TLS reads the certificate files. It returns nil unless f is Secure.
func (f *Flags) TLS() (config *tls.Config, err error) {
	if !f.Secure() {
		return config, nil
	}
	config = &tls.Config{InsecureSkipVerify: f.SkipVerify} //nolint:gosec // the user asked for it
	if f.CACert != "" {
		pem, err := os.ReadFile(f.CACert)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", f.origin("cacert"), err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s %s contains no certificate", f.origin("cacert"), f.CACert)
		}
	}
	if f.Cert != "" {
		cert, err := tls.LoadX509KeyPair(f.Cert, f.Key)
		if err != nil {
			return nil, fmt.Errorf("read %s and %s: %w", f.origin("cert"), f.origin("key"), err)
		}
		config.Certificates = []tls.Certificate{cert}
	}
	return config, nil
}

// TLSArgs returns the TLS flags of the command line, with which a printed command connects from the same shell.
func (f *Flags) TLSArgs() (args []string) {
	for _, name := range []string{"insecure-skip-tls-verify", "insecure-transport", "cacert", "cert", "key"} {
		switch value := f.Value(name); {
		case !f.Given(name):
		case value == "true":
			args = append(args, "--"+name)
		case value == "false" || value == "":
			args = append(args, "--"+name+"="+value)
		default:
			args = append(args, "--"+name, value)
		}
	}
	return args
}
