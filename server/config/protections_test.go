package config

import (
	"strings"
	"testing"

	"sluice/runtime/settings"
)

func TestEveryProtectionIsASetting(t *testing.T) {
	for name, equivalents := range protections {
		for _, name := range append(equivalents, name) {
			if s, ok := settings.Lookup(name); !ok || s.NotInFile {
				t.Errorf("%s is not a setting with a file key", name)
			}
		}
	}
}

func TestAnIgnoredProtectionStopsOnlyAnEmptyMember(t *testing.T) {
	const archive, ca = "archive-url: dir\n", "client-transport-security:\n  trusted-ca-file: ca\n"
	for _, row := range []struct {
		file, given string
		refused     bool
	}{
		{archive, "--archive-recipient=age1", true},
		{archive, "ETCD_ARCHIVE_RECIPIENT=age1", true},
		{archive + "archive-recipient: ''", "--archive-recipient=age1", true},
		{archive + "archive_recipient: age1", "", true},
		{archive, "ETCD_ARCHIVE_RECIPIENTS=age1", true},
		{archive, "--archive-keep=90d", true},
		{"name: a", "--archive-url=dir", true},
		{"name: a", "ETCD_BACKUP_DIR=dir", true},
		{"name: a", "--audit-log=file", true},
		{"name: a", "--metrics-page=false", true},
		{"name: a", "--initial-cluster-state=auto", true},
		{"name: a", "--cert-file=crt", true},
		{"name: a", "ETCD_PEER_CERT_ALLOWED_CN=peer", true},
		{"client-transport-security:\n  client-cert-auth: false", "ETCD_CLIENT_CERT_AUTH=1", true},

		{archive + "archive-recipient: age2", "--archive-recipient=age1", false},
		{archive + "archive-recipient: none", "--archive-recipient=age1", false},
		{archive, "--archive-recipient=none", false},
		{archive, "--archive-keep=7d", false},
		{archive, "--archive-interval=5s", false},
		{ca, "--client-cert-auth", false},
		{"name: a", "--archive-recipient=age1", false},
		{"name: a", "--client-cert-auth=false", false},
		{"name: a", "--initial-cluster-state=existing", false},
		{"name: a", "ETCD_DATA_DIR=dir", false},
		{"name: a", "ETCD_CERT_FILE=", false},
	} {
		in := Input{
			Args:     []string{"sluice", "--config-file=f"},
			ReadFile: func(string) ([]byte, error) { return []byte(row.file), nil },
		}
		if strings.HasPrefix(row.given, "--") {
			in.Args = append(in.Args, row.given)
		} else {
			in.Environ = strings.Fields(row.given)
		}
		c := Parse(in).Config
		if err := c.PrepareRestart(); err != nil || (len(c.Ignored) == 1) != row.refused {
			t.Errorf("%+v: a member with data: %v, ignoring %v", row, err, c.Ignored)
		}
		if err := c.Prepare(); (err != nil) != row.refused {
			t.Errorf("%+v: an empty member: %v", row, err)
		}
		if strings.HasPrefix(row.file, archive) && (c.Text("archive-url") == "") != row.refused {
			t.Errorf("%+v: the archive is %q", row, c.Text("archive-url"))
		}
	}
}
