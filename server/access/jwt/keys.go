package jwt

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/fips140"
	"crypto/rsa"
	"errors"
	"fmt"

	"github.com/golang-jwt/jwt/v5"

	"sluice/internal/keyfile"
)

var (
	errNoKey    = errors.New("missing key data")
	errMismatch = errors.New("public and private keys don't match")
)

// keys are what a signing method takes; sign is nil if there is only a public key.
type keys struct{ sign, verify any }

// The shortest keys that FIPS mode allows.
const (
	fipsSecretBytesMin = 14
	fipsRSABitsMin     = 2048
)

// checkFIPS refuses keys with which, in FIPS mode, every login would panic or fail.
func (k keys) checkFIPS() error {
	if !fips140.Enforced() {
		return nil
	}
	if secret, ok := k.verify.([]byte); ok && len(secret) < fipsSecretBytesMin {
		return fmt.Errorf("FIPS mode needs a secret of at least %d bytes", fipsSecretBytesMin)
	}
	if key, ok := k.verify.(*rsa.PublicKey); ok && key.N.BitLen() < fipsRSABitsMin {
		return fmt.Errorf("FIPS mode needs an RSA key of at least %d bits", fipsRSABitsMin)
	}
	return nil
}

// load makes the keys of a method from the contents of the files: PEM, or the secret itself for HMAC.
func load(m jwt.SigningMethod, private, public keyfile.File) (keys, error) {
	switch m := m.(type) {
	case *jwt.SigningMethodHMAC:
		if len(private.Data) == 0 {
			return keys{}, errNoKey
		}
		return keys{private.Data, private.Data}, nil
	case *jwt.SigningMethodRSA, *jwt.SigningMethodRSAPSS:
		return pair(private, public, jwt.ParseRSAPrivateKeyFromPEM, jwt.ParseRSAPublicKeyFromPEM)
	case *jwt.SigningMethodECDSA:
		k, err := pair(private, public, jwt.ParseECPrivateKeyFromPEM, jwt.ParseECPublicKeyFromPEM)
		if err != nil {
			return keys{}, err
		}
		if bits := k.verify.(*ecdsa.PublicKey).Curve.Params().BitSize; bits != m.CurveBits {
			return keys{}, fmt.Errorf("the curve has %d bits, want %d", bits, m.CurveBits)
		}
		return k, nil
	case *jwt.SigningMethodEd25519:
		return pair(private, public, jwt.ParseEdPrivateKeyFromPEM, jwt.ParseEdPublicKeyFromPEM)
	}
	return keys{}, fmt.Errorf("unsupported key type for %s", m.Alg())
}

// pair reads a private key, from which the public one follows, or the public one alone. It skips the unusable parts
// of a file, which the member reports when it follows the file.
func pair[S crypto.PrivateKey, V crypto.PublicKey](
	privateFile, publicFile keyfile.File, readPrivate func([]byte) (S, error), readPublic func([]byte) (V, error),
) (k keys, err error) {
	_, public, err := keyfile.SigningKeys(keyfile.File{}, publicFile)
	if keyfile.Fatal(err) {
		return keys{}, fmt.Errorf("pub-key: %w", err)
	}
	private, _, err := keyfile.SigningKeys(privateFile, keyfile.File{})
	if keyfile.Fatal(err) {
		return keys{}, fmt.Errorf("priv-key: %w", err)
	}
	if len(private)+len(public) == 0 {
		return keys{}, errNoKey
	}
	if len(public) > 0 {
		if k.verify, err = readPublic(public); err != nil {
			return keys{}, fmt.Errorf("pub-key: %s: %w", publicFile.Name, err)
		}
	}
	if len(private) == 0 {
		return k, nil
	}
	if k.sign, err = readPrivate(private); err != nil {
		return keys{}, fmt.Errorf("priv-key: %s: %w", privateFile.Name, err)
	}
	own := k.sign.(crypto.Signer).Public()
	if k.verify != nil && !k.verify.(interface{ Equal(crypto.PublicKey) bool }).Equal(own) {
		return keys{}, errMismatch
	}
	k.verify = own
	return k, nil
}
