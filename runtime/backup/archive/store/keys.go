package store

import (
	"cmp"
	"crypto/fips140"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"sluice/internal/durable/smallfile"
)

// fipsSecretBytesMin gives HMAC the 112 bits below which it panics in FIPS mode. Signing adds four bytes to the secret.
const fipsSecretBytesMin = 10

// keySource provides the keys that Location.Credentials selects. Only MetadataCredentials leads to a metadata service.
// credentials.Credentials serializes the calls of its Provider methods.
type keySource struct {
	flag     string
	expiring credentials.Provider              // what gave the latest keys, if they expire
	latest   atomic.Pointer[credentials.Value] // written by a retrieval, read for error messages
}

func (k *keySource) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

func (k *keySource) IsExpired() bool { return k.expiring != nil && k.expiring.IsExpired() }

func (k *keySource) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	keys, err := k.retrieve(cc)
	if err == nil && fips140.Enforced() &&
		!keys.SignerType.IsAnonymous() && len(keys.SecretAccessKey) < fipsSecretBytesMin {
		return credentials.Value{}, setupError{fmt.Errorf("FIPS mode needs a secret access key of at least %d characters",
			fipsSecretBytesMin)}
	}
	if err == nil {
		k.latest.Store(&keys)
	}
	return keys, err
}

func (k *keySource) retrieve(cc *credentials.CredContext) (credentials.Value, error) {
	if k.flag == MetadataCredentials {
		k.expiring = &credentials.IAM{}
		err := checkSizes(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"))
		if err != nil {
			return credentials.Value{}, err
		}
		return k.expiring.RetrieveWithCredContext(cc)
	}
	k.expiring = nil
	p, err := loadProfile(k.flag)
	if err != nil {
		return credentials.Value{}, err
	}
	if id := cmp.Or(variable("AWS_ACCESS_KEY_ID"), variable("AWS_ACCESS_KEY")); id.value != "" && p.keysFile == "" {
		secret := cmp.Or(variable("AWS_SECRET_ACCESS_KEY"), variable("AWS_SECRET_KEY"))
		return staticKeys(id, secret, variable("AWS_SESSION_TOKEN"), "AWS_SECRET_ACCESS_KEY")
	}
	if id := p.values["aws_access_key_id"]; id.value != "" {
		return staticKeys(id, p.values["aws_secret_access_key"], p.values["aws_session_token"], "aws_secret_access_key")
	}
	if from := cmp.Or(p.values["credential_process"], p.values["sso_role_name"]); from.value != "" {
		k.expiring = &credentials.FileAWSCredentials{Filename: p.keysFile, Profile: p.name}
		var keys credentials.Value
		if p.keysFile == "" { // the library then reads the default files, which loadProfile may have skipped
			if err := checkSizes(configFile(), sharedFile()); err != nil {
				return keys, err
			}
		}
		// The cache files of single sign-on are named by a SHA-1.
		fips140.WithoutEnforcement(func() { keys, err = k.expiring.RetrieveWithCredContext(cc) })
		if err != nil { // its text may quote the file or the program's output
			return keys, fmt.Errorf("%s gave no keys", from.source)
		}
		return keys, nil
	}
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, p.missingKeys()
}

// checkSizes applies the size limit to files that the library reads itself.
func checkSizes(paths ...string) error {
	for _, path := range paths {
		if err := smallfile.Data.Check(path); err != nil {
			return setupError{err}
		}
	}
	return nil
}

func staticKeys(id, secret, token setting, secretName string) (credentials.Value, error) {
	if secret.value == "" {
		return credentials.Value{}, setupError{fmt.Errorf("%s is set, but %s is not", id.source, secretName)}
	}
	for _, s := range []setting{id, secret, token} {
		if strings.ContainsFunc(s.value, unicode.IsControl) {
			return credentials.Value{}, setupError{fmt.Errorf("%s contains a control character", s.source)}
		}
	}
	return credentials.Value{
		AccessKeyID: id.value, SecretAccessKey: secret.value, SessionToken: token.value,
		SignerType: credentials.SignatureV4,
	}, nil
}

// missingKeys explains a profile without keys. It returns nil if nothing suggests that requests should be signed.
func (p profile) missingKeys() error {
	var err error
	switch role := p.values["role_arn"]; {
	case role.value != "":
		err = fmt.Errorf("%s is not supported: use credential_process, or --archive-credentials %s",
			role.source, MetadataCredentials)
	case p.keysFile != "":
		err = fmt.Errorf("%s has no aws_access_key_id under [%s]; AWS_PROFILE selects the profile", p.keysFile, p.name)
	case p.name != "default":
		err = errors.Join(fmt.Errorf("AWS_PROFILE is %q, but that profile has no aws_access_key_id", p.name), p.skipped)
	default:
		return nil
	}
	return setupError{err}
}

// anonymous reports whether the latest requests were unsigned.
func (k *keySource) anonymous() bool {
	keys := k.latest.Load()
	return keys != nil && keys.SignerType.IsAnonymous()
}

// redact hides the secrets that a server or proxy has echoed in err.
func (k *keySource) redact(err error) error {
	const secretBytesMin = 8 // a shorter one would match ordinary words
	keys := k.latest.Load()
	if keys == nil {
		return err
	}
	for _, secret := range []string{keys.SecretAccessKey, keys.SessionToken} {
		if len(secret) >= secretBytesMin && strings.Contains(err.Error(), secret) {
			err = rewordedError{strings.ReplaceAll(err.Error(), secret, "***"), err}
		}
	}
	return err
}

type rewordedError struct {
	text  string
	cause error
}

func (e rewordedError) Error() string { return e.text }
func (e rewordedError) Unwrap() error { return e.cause }
