package keyfile_test

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"sluice/internal/keyfile"
	"sluice/tests/testkit/pki"
)

func file(content string) keyfile.File { return keyfile.File{Name: "f.pem", Data: []byte(content)} }

func wide(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func windows(text string) string {
	return wide(binary.LittleEndian, "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n"))
}

func prefixed(prefix, text string) string {
	return prefix + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+prefix) + "\n"
}

func block(label string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}))
}

func names(certs []*x509.Certificate) (names string) {
	for _, cert := range certs {
		names += cert.Subject.CommonName
	}
	return names
}

// harmless returns the forms in which people save two blocks. other is a block that is not meant to be used.
func harmless(a, b, other string) map[string]string {
	const title = "NetLock Főtanúsítvány 上海\n=======\n"
	return map[string]string{
		"plain":              a + b,
		"BOMs":               "\ufeff" + a + "\ufeff" + b,
		"CRLF":               strings.ReplaceAll(a+b, "\n", "\r\n"),
		"CR":                 strings.ReplaceAll(a+b, "\n", "\r"),
		"blank lines":        strings.ReplaceAll(a+b, "\n", " \n\n"),
		"UTF-16":             windows(title + a + "上海\n" + b),
		"UTF-16, big-endian": wide(binary.BigEndian, "\ufeff"+title+a+b),
		"openssl's text": "Bag Attributes\n    localKeyID: 01 00\nsubject=CN = a\n" + a + "---\n" + title +
			strings.Repeat("0123456789ABCDEF", 4) + "\n" + b + "the end\n",
		"UTF-16 concatenated": windows(a) + windows(b),
		"BOMs and CRLF":       strings.ReplaceAll("\ufeff"+a+"\ufeff"+b, "\n", "\r\n"),
		"no final newline":    a + strings.TrimSpace(b),
		"Latin-1 comment":     "# caf\xe9\n" + a + b,
		"commented out":       a + prefixed("# ", other) + prefixed("//", other) + b,
		"parameters":          block("EC PARAMETERS", []byte{6, 1, 1}) + a + b,
	}
}

// damaged returns the forms in which a block is lost.
func damaged(text string) map[string]string {
	decoded, _ := pem.Decode([]byte(text))
	lines := strings.SplitAfter(strings.TrimSpace(text), "\n")
	return map[string]string{
		"no last line":          strings.Join(lines[:len(lines)-1], ""),
		"no first line":         strings.Join(lines[1:], "") + "\n",
		"only the data":         strings.Join(lines[1:len(lines)-1], ""),
		"cut in the marker":     text[:13] + "\n",
		"bad character":         text[:40] + "!" + text[41:],
		"word processor":        strings.ReplaceAll(text, "-----", "—–"),
		"escaped newlines":      strings.ReplaceAll(text, "\n", `\n`) + "\n",
		"indented":              prefixed("  ", text),
		"spaces for newlines":   strings.ReplaceAll(text, "\n", " ") + "\n",
		"UTF-16 without a mark": wide(binary.BigEndian, text),
		"quoted":                prefixed("> ", text),
		"disabled":              "OFF" + text,
		"BEGIN commented":       "#" + text,
		"base64 twice":          base64.StdEncoding.EncodeToString([]byte(text)) + "\n",
		"DER":                   string(decoded.Bytes) + "\n",
		"half of DER":           string(decoded.Bytes[:60]) + "\n",
		"zeroed":                strings.Repeat("\x00", 512) + "\n",
		"PKCS7":                 block("PKCS7", []byte("content")),
		"mismatched END":        strings.Replace(text, "END ", "END X", 1),
	}
}

func TestHarmlessFormsGiveEveryCertificate(t *testing.T) {
	a, b, other := pki.NewCA(t, "a"), pki.NewCA(t, "b"), pki.NewCA(t, "other")
	forms := harmless(string(a.CertPEM), string(b.CertPEM), string(other.CertPEM))
	forms["a key and a list"] = string(a.KeyPEM) + forms["plain"] + block("X509 CRL", a.Revoke(t))
	forms["etcd's labels"] = block("X509 CERTIFICATE", a.Leaf.Raw) + block("CA", b.Leaf.Raw)
	for name, content := range forms {
		if certs, err := file(content).Certificates(); err != nil || names(certs) != "ab" {
			t.Errorf("%s: got %q, %v", name, names(certs), err)
		}
	}
}

func TestHarmlessFormsGiveAKeyPairFromOneFile(t *testing.T) {
	id, other := pki.NewCA(t, "a"), pki.NewCA(t, "other")
	for name, content := range harmless(string(id.KeyPEM), string(id.CertPEM), string(other.KeyPEM)) {
		if pair, err := keyfile.KeyPair(file(content), file(content)); err != nil || !pair.Leaf.Equal(id.Leaf) {
			t.Errorf("%s: %v", name, err)
		}
		private, public, err := keyfile.SigningKeys(file(content), file(content))
		if err != nil || !bytes.HasPrefix(private, []byte("-----BEGIN PRIVATE KEY")) || len(public) == 0 {
			t.Errorf("%s, as signing keys: %v", name, err)
		}
	}
}

func TestCertificateWithTrustSettingsIsNotSentInAChain(t *testing.T) {
	id, other := pki.NewCA(t, "a"), pki.NewCA(t, "other")
	trusted := block("TRUSTED CERTIFICATE", slices.Concat(other.Leaf.Raw, []byte{0x30, 0}))
	for _, content := range []string{string(id.CertPEM) + trusted, trusted + string(id.CertPEM)} {
		pair, err := keyfile.KeyPair(file(content), file(string(id.KeyPEM)))
		if keyfile.Skipped(err) != 1 || len(pair.Certificate) != 1 || !pair.Leaf.Equal(id.Leaf) {
			t.Errorf("the chain has %d certificates: %v", len(pair.Certificate), err)
		}
	}
}

func TestSkippedPartIsAnErrorThatComesWithTheRest(t *testing.T) {
	a, b, lost := pki.NewCA(t, "a"), pki.NewCA(t, "b"), pki.NewCA(t, "lost")
	forms := damaged(string(lost.CertPEM))
	forms["a line is missing"] = block("CERTIFICATE", slices.Delete(slices.Clone(lost.Leaf.Raw), 48, 96))
	for name, part := range forms {
		for want, content := range map[string]string{
			"a": string(a.CertPEM) + part, "b": part + string(b.CertPEM), "ab": string(a.CertPEM) + part + string(b.CertPEM),
		} {
			certs, err := file(content).Certificates()
			if names(certs) != want || keyfile.Skipped(err) == 0 || !strings.HasPrefix(err.Error(), "f.pem, line ") {
				t.Errorf("%s: got %q, %v; want %q and an error", name, names(certs), err, want)
			}
		}
		if _, err := file(part).Certificates(); !keyfile.Fatal(err) {
			t.Errorf("%s, alone: %v", name, err)
		}
	}
}

func TestErrorsGiveTheLineAndTheCause(t *testing.T) {
	a, b := string(pki.NewCA(t, "a").CertPEM), string(pki.NewCA(t, "b").CertPEM)
	second := strings.Count(a, "\n") + 1
	for name, c := range map[string]struct {
		content string
		line    int
		cause   string
	}{
		"indented":         {a + prefixed("  ", b), second, "indented"},
		"truncated":        {windows(a + b[:100]), second, "truncated"},
		"joined":           {strings.TrimSpace(a) + b, 1, "no line break after its END line"},
		"joined at a mark": {strings.TrimSpace(a) + "\ufeff" + b, 1, "no line break after its END line"},
		"UTF-16 appended":  {a + windows(b), second, "mixes text encodings"},
		"UTF-8 appended":   {windows(a) + b, second, "mixes text encodings"},
		"other byte order": {windows(a) + wide(binary.BigEndian, "\ufeff"+b), second, "mixes text encodings"},
		"misaligned":       {windows(a) + "\n" + windows(b), second, "mixes text encodings"},
	} {
		_, err := file(c.content).Certificates()
		got := fmt.Sprint(err)
		if !strings.Contains(got, fmt.Sprintf("line %d: ", c.line)) || !strings.Contains(got, c.cause) {
			t.Errorf("%s: got %v, want line %d and %q", name, err, c.line, c.cause)
		}
	}
}

func TestRevocationListIsNeverSkipped(t *testing.T) {
	ca := pki.NewCA(t, "ca")
	der := ca.Revoke(t, ca.Issue(t, "revoked"))
	list := block("X509 CRL", der)
	forms := damaged(list)
	delete(forms, "PKCS7") // an intact block
	forms["UTF-16"] = windows(list)
	for name, part := range forms {
		for _, before := range []string{list, list + string(ca.CertPEM[:200]) + "\n"} {
			if before != list && !strings.Contains(part, "X509 CRL-----") && !strings.Contains(part, "\x00") {
				continue // it cannot be told from the rest of the truncated certificate
			}
			if lists, err := file(before + part).RevocationLists(); !keyfile.Fatal(err) {
				t.Errorf("%s: got %d lists, %v", name, len(lists), err)
			}
		}
	}
}

func TestKeyErrorsNameTheFileAndQuoteNoKey(t *testing.T) {
	id, other := pki.NewCA(t, "a"), pki.NewCA(t, "other")
	key, secret := string(id.KeyPEM), strings.Split(string(id.KeyPEM), "\n")[2][:20]
	forms := damaged(key)
	forms["two keys"] = key + string(other.KeyPEM)
	forms["another key"] = string(other.KeyPEM)
	forms["encrypted"] = strings.Replace(key, "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1)
	for name, content := range forms {
		_, err := keyfile.KeyPair(keyfile.File{Name: "cert", Data: id.CertPEM}, file(content))
		if err == nil || !strings.Contains(err.Error(), "f.pem") || strings.Contains(err.Error(), secret) ||
			keyfile.Fatal(err) == (name == "two keys") || strings.Contains(err.Error(), "encrypted") != (name == "encrypted") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Whatever a member trusted with package pem, it still trusts.
func TestRandomDamageLosesNoCertificateThatPackagePEMFinds(t *testing.T) {
	var good []byte
	for _, name := range []string{"a", "b", "c"} {
		good = append(good, pki.NewCA(t, name).CertPEM...)
	}
	noise := []string{
		"\n", "\x00", "\xff\xfe", "\xfe\xff", "0\x82", "0\x82\x00\x40", "#", ":", "-----", "a\x00b\x00", "\r",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		data := slices.Clone(good)
		for range 1 + random.IntN(3) {
			at := random.IntN(len(data))
			if random.IntN(2) == 0 {
				at = bytes.LastIndex(data[:at], []byte("\n-----BEGIN")) + 1
			}
			insert := noise[random.IntN(len(noise))] + strings.Repeat("\n", random.IntN(2))
			data = slices.Replace(data, at, min(at+random.IntN(2)*random.IntN(80), len(data)), []byte(insert)...)
		}
		data = slices.Concat([]byte("\n"), data) // a mark at the very start would select UTF-16
		certs, err := file(string(data)).Certificates()
		for b, rest := pem.Decode(data); b != nil; b, rest = pem.Decode(rest) {
			if cert, bad := x509.ParseCertificate(b.Bytes); bad == nil && !slices.ContainsFunc(certs, cert.Equal) {
				t.Fatalf("%s is lost from %q: %v", cert.Subject, data, err)
			}
		}
		if len(certs) < 3 && err == nil {
			t.Fatalf("only %q, and no error, from %q", names(certs), data)
		}
	}
}

func TestTextIsDecodedByItsByteOrderMark(t *testing.T) {
	const text = "# créé 上\nAGE-SECRET-KEY-1\n"
	for _, content := range []string{
		text, "\ufeff" + text, wide(binary.LittleEndian, "\ufeff"+text), wide(binary.BigEndian, "\ufeff"+text),
		windows(text),
	} {
		if got := keyfile.Text([]byte(content)); got != text {
			t.Errorf("%q gives %q", content, got)
		}
	}
}
