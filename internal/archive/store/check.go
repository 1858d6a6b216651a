package store

import "cmp"

// CheckFiles returns the error that the local files behind l would cause. For a directory, writable receives its path.
// It neither writes, runs a credential process nor uses the network.
func CheckFiles(l Location, writable func(dir string) error) error {
	if !l.IsS3() {
		return writable(l.URL)
	}
	if l.Credentials == MetadataCredentials {
		return nil
	}
	p, err := loadProfile(l.Credentials)
	if err != nil || cmp.Or(p.values["credential_process"], p.values["sso_role_name"]).value != "" {
		return err
	}
	_, err = (&keySource{flag: l.Credentials}).retrieve(nil)
	return err
}
