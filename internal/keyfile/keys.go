package keyfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
)

// SigningKeys returns the keys of a private and a public key file, each as a single PEM block. A certificate may stand
// for the public key. An empty file gives nil.
func SigningKeys(privateFile, publicFile File) (private, public []byte, err error) {
	var s skips
	if len(publicFile.Data) > 0 {
		if public, err = publicFile.publicKey(&s); err != nil {
			return nil, nil, err
		}
	}
	if len(privateFile.Data) > 0 {
		if private, err = privateFile.privateKey(&s); err != nil {
			return nil, nil, err
		}
	}
	return private, public, s.err()
}

func (f File) privateKey(s *skips) ([]byte, error) {
	keys := f.blocks(s, isPrivateKey, privateKey)
	if len(keys) == 0 {
		return nil, s.missing(f, "private key")
	}
	if keys[0].encrypted || keys[0].label == "ENCRYPTED PRIVATE KEY" {
		return nil, fmt.Errorf("%s, line %d: the private key is encrypted, which is not supported", f.Name, keys[0].line)
	}
	f.skipOtherKeys(s, keys)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keys[0].der}), nil
}

func (f File) publicKey(s *skips) ([]byte, error) {
	keys := f.blocks(s, isPublicKey, publicKey, certificate)
	if len(keys) == 0 {
		return nil, s.missing(f, "public key")
	}
	f.skipOtherKeys(s, keys)
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: keys[0].der}), nil
}

// skipOtherKeys reports the keys after the first. Further certificates are taken for its chain.
func (f File) skipOtherKeys(s *skips, keys []part) {
	for _, p := range keys[1:] {
		if p.kind() != certificate && !bytes.Equal(p.der, keys[0].der) {
			s.add(f, p, "only the first key of a file is used")
		}
	}
}

func isPrivateKey(der []byte) bool {
	_, errPKCS8 := x509.ParsePKCS8PrivateKey(der)
	_, errRSA := x509.ParsePKCS1PrivateKey(der)
	_, errEC := x509.ParseECPrivateKey(der)
	return errPKCS8 == nil || errRSA == nil || errEC == nil
}

func isPublicKey(der []byte) bool {
	_, err := x509.ParsePKIXPublicKey(der)
	return err == nil
}
