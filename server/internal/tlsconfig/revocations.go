package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
)

const (
	pemListBegin  = "-----BEGIN X509 CRL-----"
	pemListEnd    = "-----END X509 CRL-----"
	derSequence   = 0x30 // the first byte of a list in DER
	derLongLength = 0x80 // the second is at least this, which tells it from text that begins with "0"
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

// parseLists parses one or more lists, each in DER or PEM. It fails if any is damaged, because skipping that one would
// admit revoked certificates.
func parseLists(content []byte) (lists []*x509.RevocationList, err error) {
	marked := func(b []byte) bool { return bytes.Contains(b, []byte(pemListBegin)) }
	if text := bytes.ReplaceAll(content, []byte{0}, nil); !marked(content) && marked(text) {
		content = text // PowerShell's redirection writes UTF-16
	}
	for {
		content = bytes.TrimLeft(content, " \t\r\n")
		list, err := x509.ParseRevocationList(content)
		switch {
		case err == nil:
			lists, content = append(lists, list), content[len(list.Raw):]
			continue
		case bytes.HasPrefix(content, []byte{derSequence}) && (len(content) == 1 || content[1] >= derLongLength):
			return nil, fmt.Errorf("%w: %w", errNoList, err)
		case !marked(content) && !bytes.Contains(content, []byte(pemListEnd)):
			if len(lists) == 0 {
				return nil, fmt.Errorf("%w: %w", errNoList, err)
			}
			return lists, nil
		}
		if list, content, err = cutPEMList(content); err != nil {
			return nil, err
		}
		lists = append(lists, list)
	}
}

// cutPEMList parses the first list in PEM. Package pem would silently skip a block that is damaged, is indented or
// follows a byte order mark.
func cutPEMList(content []byte) (list *x509.RevocationList, rest []byte, err error) {
	block, rest, complete := bytes.Cut(content, []byte(pemListEnd))
	_, body, begun := bytes.Cut(block, []byte(pemListBegin))
	der, err := base64.StdEncoding.DecodeString(string(bytes.Join(bytes.Fields(body), nil)))
	if !complete || !begun || err != nil {
		return nil, nil, errTruncatedList
	}
	if list, err = x509.ParseRevocationList(der); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errNoList, err)
	}
	return list, rest, nil
}

var (
	errNoList        = errors.New("not a revocation list of version 2 in PEM or DER format")
	errTruncatedList = errors.New("a revocation list in the PEM file is truncated or damaged")
)
