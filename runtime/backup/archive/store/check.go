package store

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"

	"sluice/internal/keyfile"
)

// CheckFiles returns the error that the local files behind l would cause. For a directory, writable receives its path.
// It neither writes, runs a credential process nor uses the network.
func CheckFiles(l Location, writable func(dir string) error) error {
	if !l.IsS3() {
		return writable(l.URL)
	}
	if l.Credentials == MetadataCredentials {
		return checkCABundle(profile{})
	}
	p, err := loadProfile(l.Credentials)
	if err == nil {
		err = checkCABundle(p)
	}
	if err != nil || cmp.Or(p.values["credential_process"], p.values["sso_role_name"]).value != "" {
		return err
	}
	_, err = (&keySource{flag: l.Credentials}).retrieve(nil)
	return err
}

// checkCABundle accepts a missing file, because the variable may be meant for other programs.
func checkCABundle(p profile) error {
	bundle := caBundle(p)
	if bundle.value == "" {
		return nil
	}
	if err := keyfile.AddCAs(x509.NewCertPool(), bundle.value); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", bundle.source, err)
	}
	return nil
}
