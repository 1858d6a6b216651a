package tlsconfig

import "crypto/x509"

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

// parseRevocations parses a file of revocation lists. Its validity is that of the first list to expire.
func parseRevocations(v *version, _ *revocations) (*revocations, validity, error) {
	lists, err := v.files[0].RevocationLists()
	if err = v.tolerate(err); err != nil {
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
