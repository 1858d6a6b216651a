package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"path/filepath"
	"strings"
	"testing"

	"sluice/tests/testkit/pki"
)

func pemList(der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

// admitsWith returns a server's verdict on certificates, given the content of its revocation file.
func admitsWith(t *testing.T, ca *pki.Identity, content string) func(*x509.Certificate) bool {
	t.Helper()
	o := newFiles(t, ca, ca.Issue(t, "server"))
	o.CRLFile = filepath.Join(t.TempDir(), "crl")
	write(t, o.CRLFile, []byte(content))
	cfg, err := new(Set).Server(o)
	check(t, err)
	return func(cert *x509.Certificate) bool {
		return cfg.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}) == nil
	}
}

func TestRevocationListsAreInForceAsPeopleSaveThem(t *testing.T) {
	ca, other := pki.NewCA(t, "ca"), pki.NewCA(t, "other")
	good, revoked := ca.Issue(t, "good"), ca.Issue(t, "revoked")
	der, unrelated := ca.Revoke(t, revoked), other.Revoke(t, other.Issue(t, "revoked"))
	list, first := pemList(der), pemList(unrelated)
	for name, content := range map[string]string{
		"DER":                 string(der),
		"DER and a newline":   string(der) + "\n",
		"two in DER":          string(unrelated) + string(der),
		"DER, newline, DER":   string(unrelated) + "\n" + string(der),
		"DER, then PEM":       string(der) + first,
		"PEM":                 list,
		"two issuers":         first + list,
		"new and old":         list + pemList(ca.Revoke(t)),
		"BOM and CRLF":        strings.ReplaceAll("\ufeff"+first+"\ufeff"+list, "\n", "\r\n"),
		"UTF-16":              "\xff\xfe" + strings.Join(strings.Split(list, ""), "\x00") + "\x00",
		"leading text":        "Certificate Revocation List (CRL):\n        Version 2 (0x1)\n" + list + "the end",
		"after a certificate": string(ca.CertPEM) + list,
	} {
		if admits := admitsWith(t, ca, content); !admits(good.Leaf) || admits(revoked.Leaf) {
			t.Errorf("%s: admits the good one: %t; the revoked one: %t", name, admits(good.Leaf), admits(revoked.Leaf))
		}
	}
	for name, content := range map[string]string{
		"empty":                 "",
		"only a certificate":    string(ca.CertPEM),
		"second PEM truncated":  first + list[:len(list)/2],
		"second PEM lacks head": first + list[10:],
		"second PEM lacks data": first + pemList(der[:len(der)/2]),
		"second PEM is no list": first + pemList([]byte("text")),
		"PEM, then DER":         first + string(der),
		"no newline between":    strings.TrimSpace(first) + list,
		"second PEM indented":   first + "  " + strings.ReplaceAll(list, "\n", "\n  "),
		"second DER truncated":  string(unrelated) + string(der[:len(der)/2]),
	} {
		if admitsWith(t, ca, content)(good.Leaf) {
			t.Errorf("%s: the file was accepted", name)
		}
	}
}

func TestSerialNumberThatAnotherCARevokedIsAdmittedIfTheIssuerHasAList(t *testing.T) {
	ca, other := pki.NewCA(t, "ca"), pki.NewCA(t, "other")
	revoked := other.Issue(t, "revoked")
	twin := ca.Issue(t, "twin").Leaf
	twin.SerialNumber = revoked.Leaf.SerialNumber
	foreign := pemList(other.Revoke(t, revoked))
	if admits := admitsWith(t, ca, foreign+pemList(ca.Revoke(t))); !admits(twin) || admits(revoked.Leaf) {
		t.Errorf("admits the twin: %t; the revoked certificate: %t", admits(twin), admits(revoked.Leaf))
	}
	if admitsWith(t, ca, foreign)(twin) {
		t.Error("a single list does not apply to every issuer, as it does in etcd")
	}
}
