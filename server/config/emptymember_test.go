package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// wantFirstStart checks that a member with data starts, and that an empty one is refused with every text in want.
// given has flags and variables. Without a file, there is no --config-file.
func wantFirstStart(t *testing.T, file, given string, want ...string) {
	t.Helper()
	in := Input{Args: []string{"sluice"}, ReadFile: func(string) ([]byte, error) { return []byte(file), nil }}
	if file != "" {
		in.Args = append(in.Args, "--config-file=f")
	}
	for word := range strings.FieldsSeq(given) {
		if strings.HasPrefix(word, "--") {
			in.Args = append(in.Args, word)
		} else {
			in.Environ = append(in.Environ, word)
		}
	}
	c := Parse(in).Config
	if err := c.PrepareRestart(); err != nil {
		t.Errorf("%q %s: a member with data: %v", file, given, err)
	}
	err := c.Prepare()
	if (err != nil) != (len(want) > 0) {
		t.Errorf("%q %s: an empty member: %v, want %q", file, given, err, want)
		return
	}
	for _, text := range want {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%q %s: %v, want %q", file, given, err, text)
		}
	}
}

func TestADirectoryBesideTheFileStopsOnlyAnEmptyMember(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{
		"old/member/wal/0000000000000000-0000000000000000.wal", "split/member/snap/db", "empty/lost+found/file",
	} {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("data"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("empty", "link"); err != nil {
		t.Fatal(err)
	}
	absolute, err := filepath.Abs("a.etcd")
	if err != nil {
		t.Fatal(err)
	}
	wantFirstStart(t, "name: a", "--data-dir=new", "a.etcd", "set data-dir in the file", "remove --data-dir")
	wantFirstStart(t, "data-dir: b", "--data-dir=new", "remove --data-dir")
	wantFirstStart(t, "name: a", "--wal-dir=new", "set wal-dir in the file", "remove --wal-dir")
	wantFirstStart(t, "name: a", "ETCD_DATA_DIR=old", "set data-dir in the file", "remove ETCD_DATA_DIR")
	wantFirstStart(t, "name: a", "ETCD_DATA_DIR=split", "remove ETCD_DATA_DIR")
	wantFirstStart(t, "name: a", "ETCD_WAL_DIR=old/member/wal", "remove ETCD_WAL_DIR")

	wantFirstStart(t, "name: a", "--data-dir="+absolute+"/ --wal-dir=a.etcd/member/wal")
	wantFirstStart(t, "name: a", "--data-dir= --wal-dir=")
	wantFirstStart(t, "data-dir: empty", "--data-dir=link")
	wantFirstStart(t, "data-dir: split", "ETCD_DATA_DIR=split")
	wantFirstStart(t, "name: a", "ETCD_DATA_DIR=empty ETCD_WAL_DIR=missing")
}

func TestACertificateCheckWithoutTLSStopsOnlyAnEmptyMember(t *testing.T) {
	const (
		client = " --cert-file=c --key-file=k --trusted-ca-file=ca --advertise-client-urls=http://a:1"
		peer   = " --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=ca"
		mixed  = "-urls=http://127.0.0.1:1,https://127.0.0.1:2"
	)
	for _, flag := range []string{"client-cert-auth", "client-cert-allowed-hostname=a"} {
		name, _, _ := strings.Cut(flag, "=")
		wantFirstStart(t, "", "--"+flag+client+peer+" --listen-peer"+mixed, "--listen-client-urls", "remove "+name)
		wantFirstStart(t, "", "--"+flag+client+" --listen-client"+mixed)
		wantFirstStart(t, "", "--"+flag+client+" --listen-metrics"+mixed)
	}
	for _, flag := range []string{"peer-client-cert-auth", "peer-cert-allowed-cn=a", "peer-cert-allowed-hostname=a"} {
		name, _, _ := strings.Cut(flag, "=")
		wantFirstStart(t, "", "--"+flag+client+peer+" --listen-client"+mixed, "--listen-peer-urls", "remove "+name)
		wantFirstStart(t, "", "--"+flag+peer+" --listen-peer"+mixed)
	}
	wantFirstStart(t, "", "ETCD_CLIENT_CERT_AUTH=true", "remove client-cert-auth")
	wantFirstStart(t, "client-transport-security: {allowed-cn: [a]}", "", "remove client-cert-allowed-cn")
	wantFirstStart(t, "", "--client-cert-auth=false --peer-cert-allowed-cn="+client+peer)
}

func TestAMisplacedTLSKeyStopsOnlyAnEmptyMember(t *testing.T) {
	wantFirstStart(t, "client-cert-auth: true", "", "client-transport-security.client-cert-auth", "or remove")
	wantFirstStart(t, "peer-cert-allowed-cn: [a]", "", "peer-transport-security.allowed-cn")
	wantFirstStart(t, "peer-transport-security: {peer-client-cert-auth: true}", "",
		"peer-transport-security.client-cert-auth")
	wantFirstStart(t, "client-transport-securty: {trusted-ca-file: ca}", "", "client-transport-security.trusted-ca-file")

	wantFirstStart(t, "client-cert-auth: False\ncert-file: ''\nsnapshot-cont: 5", "")
	wantFirstStart(t, "trusted-ca-file: ca\nclient-transport-security: {trusted-ca-file: ca}", "")
}
