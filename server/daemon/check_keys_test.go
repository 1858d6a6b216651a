package daemon

import (
	"os"
	"strings"
	"testing"

	"sluice/tests/testkit/pki"
)

func TestCheckRejectsEveryKeyFileWithASkippedPart(t *testing.T) {
	t.Chdir(t.TempDir())
	ca := pki.NewCA(t, "ca")
	whole := "\ufeff" + string(ca.KeyPEM) + "\ufeff" + string(ca.CertPEM)
	for name, content := range map[string]string{
		"good": whole, "bad": whole + string(ca.CertPEM[:200]),
		"good.crl": string(ca.Revoke(t)), "bad.crl": string(ca.Revoke(t)) + "\x00\x00\x00\x00",
		"aws": "[default]\naws_access_key_id = a\naws_secret_access_key = b\n",
	} {
		must(t, os.WriteFile(name, []byte(content), 0o600))
	}
	for _, args := range []string{
		"--trusted-ca-file=FILE", "--peer-trusted-ca-file=FILE", "--discovery-cacert=FILE", "--client-crl-file=FILE.crl",
		"--cert-file=FILE --key-file=good", "--peer-cert-file=good --peer-key-file=FILE",
		"--auth-token=jwt,sign-method=ES256,priv-key=FILE", "--auth-token=jwt,sign-method=ES256,pub-key=FILE",
		"--archive-url=s3://bucket --archive-credentials=aws",
	} {
		for _, file := range []string{"good", "bad"} {
			t.Setenv("AWS_CA_BUNDLE", file)
			got := checkErrors(t, strings.Fields(strings.ReplaceAll(args, "FILE", file))...)
			named := strings.Contains(got, file) && strings.Contains(got, ", line")
			if file == "good" && got != "" || file == "bad" && !named {
				t.Errorf("%s with the %s file: %q", args, file, got)
			}
		}
	}
}
