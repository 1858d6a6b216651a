package connflags

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"sluice/internal/keyfile"
)

// Secure reports whether the values ask for TLS.
func (f *Flags) Secure() bool {
	return f.CACert != "" || f.Cert != "" || f.SkipVerify || !f.InsecureTransport
}

// TLS reads the certificate files. It returns nil unless f is Secure. If a file has an unusable part, it uses the
// rest, as a starting member does, and writes a warning.
func (f *Flags) TLS(warnings io.Writer) (config *tls.Config, err error) {
	if !f.Secure() {
		return config, nil
	}
	config = &tls.Config{InsecureSkipVerify: f.SkipVerify} //nolint:gosec // the user asked for it
	if f.CACert != "" {
		config.RootCAs = x509.NewCertPool()
		err := keyfile.AddCAs(config.RootCAs, f.CACert)
		if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
			return nil, fmt.Errorf("read %s: %w", f.origin("cacert"), err)
		} else if keyfile.Fatal(err) {
			return nil, fmt.Errorf("%s %w", f.origin("cacert"), err)
		}
		warnSkipped(warnings, f.origin("cacert"), err)
	}
	if f.Cert != "" {
		cert, err := keyfile.ReadKeyPair(f.Cert, f.Key)
		if keyfile.Fatal(err) {
			return nil, fmt.Errorf("read %s and %s: %w", f.origin("cert"), f.origin("key"), err)
		}
		warnSkipped(warnings, f.origin("cert")+" or "+f.origin("key"), err)
		config.Certificates = []tls.Certificate{cert}
	}
	return config, nil
}

func warnSkipped(w io.Writer, setting string, skipped error) {
	if skipped != nil {
		_, _ = fmt.Fprintf(w, "Warning: ignoring a part of %s: %v\n", setting, skipped)
	}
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
