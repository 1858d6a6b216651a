package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"
)

const (
	pemListBegin = "-----BEGIN X509 CRL-----"
	pemListEnd   = "-----END X509 CRL-----"
	derSequence  = 0x30 // the first byte of a list in DER
)

// revocations holds the revoked serial numbers of a file, by the encoded name of their list's issuer.
type revocations map[string]map[string]struct{}

// includes reports whether cert is revoked. Serial numbers are unique only within a CA, so its issuer's lists decide.
// If there are none, every list counts, as etcd's single list does.
func (r revocations) includes(cert *x509.Certificate) bool {
	serial := cert.SerialNumber.String()
	if serials, ok := r[string(cert.RawIssuer)]; ok {
		_, revoked := serials[serial]
		return revoked
	}
	for _, serials := range r {
		if _, revoked := serials[serial]; revoked {
			return true
		}
	}
	return false
}

// CheckRevocations returns an error if a member could not load the revocation lists in a file.
func CheckRevocations(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if _, err := parseLists(content); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// parseRevocations parses a file of revocation lists. Its validity is that of the first list to expire.
func parseRevocations(contents [][]byte, _ *revocations) (*revocations, validity, error) {
	lists, err := parseLists(contents[0])
	if err != nil {
		return nil, validity{}, err
	}
	revoked, valid := revocations{}, validity{}
	for _, list := range lists {
		issuer := string(list.RawIssuer)
		if revoked[issuer] == nil {
			revoked[issuer] = make(map[string]struct{}, len(list.RevokedCertificateEntries))
		}
		for _, entry := range list.RevokedCertificateEntries {
			revoked[issuer][entry.SerialNumber.String()] = struct{}{}
		}
		if valid.until.IsZero() || !list.NextUpdate.IsZero() && list.NextUpdate.Before(valid.until) {
			valid = validity{from: list.ThisUpdate, until: list.NextUpdate}
			if len(lists) > 1 {
				valid.subject = list.Issuer.String()
			}
		}
	}
	return &revoked, valid, nil
}

// parseLists parses one or more lists in DER or PEM. It fails if any is damaged, because skipping that one would admit
// revoked certificates.
func parseLists(content []byte) (lists []*x509.RevocationList, err error) {
	der, err := decodePEMLists(content)
	if err != nil {
		return nil, err
	}
	for len(lists) == 0 || len(der) > 0 && der[0] == derSequence {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, fmt.Errorf("not a revocation list in PEM or DER format: %w", err)
		}
		lists, der = append(lists, list), der[len(list.Raw):]
	}
	return lists, nil
}

// decodePEMLists returns the lists of a PEM file as concatenated DER, and any other content unchanged. Package pem
// would silently skip a block that is damaged, is indented or follows a byte order mark.
func decodePEMLists(content []byte) (der []byte, err error) {
	text := string(bytes.ReplaceAll(content, []byte{0}, nil)) // PowerShell's redirection writes UTF-16
	blocks := strings.Split(text, pemListBegin)[1:]
	if len(blocks) != strings.Count(text, pemListEnd) {
		return nil, errTruncatedList
	}
	if len(blocks) == 0 {
		return content, nil
	}
	for _, block := range blocks {
		body, _, complete := strings.Cut(block, pemListEnd)
		list, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		if !complete || err != nil || len(list) == 0 || list[0] != derSequence {
			return nil, errTruncatedList
		}
		der = append(der, list...)
	}
	return der, nil
}

var errTruncatedList = errors.New("a revocation list in the PEM file is truncated or damaged")
