package tune

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// target turns the options into a Target. It reads the TLS files, and may prompt for a password.
func (o *options) target(prompt io.Writer) (t Target, err error) {
	t = Target{DataDir: o.dataDir, Token: o.token}
	if o.endpoint != "" {
		t.Endpoints = strings.Split(o.endpoint, ",")
	}
	if t.TLS, t.Flags, err = o.tls(); err != nil {
		return t, err
	}
	var given bool
	t.User, t.Password, given = strings.Cut(o.user, ":")
	if t.User == "" || given || t.Token != "" || o.endpoint == "" && !o.cluster {
		return t, nil
	}
	if t.Password = o.password; t.Password == "" {
		t.Password, err = readPassword(t.User, prompt)
	}
	return t, err
}

func readPassword(user string, prompt io.Writer) (string, error) {
	fd := int(os.Stdin.Fd())
	if !term.IsTerminal(fd) {
		return "", nil // if the member needs a password, its response says so
	}
	_, errPrompt := fmt.Fprintf(prompt, "Password for %s: ", user)
	password, errRead := term.ReadPassword(fd)
	_, errNewline := fmt.Fprintln(prompt)
	if err := errors.Join(errPrompt, errRead, errNewline); err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return string(password), nil
}

// tls returns the TLS configuration and the flags that it was made from, or nil if there are none.
func (o *options) tls() (config *tls.Config, flags []string, err error) {
	config = &tls.Config{InsecureSkipVerify: o.insecure} //nolint:gosec // the caller asked for it
	if o.insecure {
		flags = append(flags, "--insecure-skip-tls-verify")
	}
	if o.caFile != "" {
		pem, err := os.ReadFile(o.caFile)
		if err != nil {
			return nil, nil, fmt.Errorf("read --cacert: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, nil, fmt.Errorf("--cacert %s contains no certificate", o.caFile)
		}
		flags = append(flags, "--cacert", o.caFile)
	}
	if o.certFile != "" {
		cert, err := tls.LoadX509KeyPair(o.certFile, o.keyFile)
		if err != nil {
			return nil, nil, fmt.Errorf("read --cert and --key: %w", err)
		}
		config.Certificates = []tls.Certificate{cert}
		flags = append(flags, "--cert", o.certFile, "--key", o.keyFile)
	}
	if flags == nil {
		return nil, nil, nil
	}
	return config, flags, nil
}
