package redact

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestArgsHideOnlySecrets(t *testing.T) {
	for args, want := range map[string]string{
		"--discovery-password b -discovery-token=c d":         "--discovery-password *** -discovery-token=*** d",
		"--discovery-password -a --name=b":                    "--discovery-password *** --name=b",
		"--discovery-password --discovery-token a":            "--discovery-password --discovery-token ***",
		"--db-password=a --db-host=b":                         "--db-password=*** --db-host=b",
		"--initial-cluster=a@b=http://u:p,/@c:1,d=http://e:1": "--initial-cluster=a@b=http://***@c:1,d=http://e:1",
		"--auth-token=jwt,priv-key=a,key=b":                   "--auth-token=jwt,priv-key=a,key=***",
		"--distributed-tracing-address=http://a/b?c":          "--distributed-tracing-address=http://a/b?***",
		"--archive-url=s3://id:a/b@c/d":                       "--archive-url=s3://***@c/d",
		"--data-dir=/a@b --initial-cluster-token=c":           "--data-dir=/a@b --initial-cluster-token=c",
	} {
		if got := strings.Join(Args(strings.Fields(args)), " "); got != want {
			t.Errorf("%s is shown as %s", args, got)
		}
	}
}

func TestTextKeepsJSONValid(t *testing.T) {
	for text, want := range map[string]string{
		`dial "https://u:p@q@a:1/b@c"`:             `dial "https://***@a:1/b@c"`,
		"a\nu:p@[::1]:1,b":                         "a\n***@[::1]:1,b",
		`key:"user:ann@example.com"`:               `key:"user:ann@example.com"`,
		"a.go:1\n\tgo.opencensus.io@v1.2.3/b.go:2": "a.go:1\n\tgo.opencensus.io@v1.2.3/b.go:2",

		"open \"-----BEGIN PRIVATE KEY-----\r\nAb+/=\n-----END PRIVATE KEY-----\n\": no": `open "***": no`,
	} {
		line, err := json.Marshal(text)
		if err != nil {
			t.Fatal(err)
		}
		var got string
		if err := json.Unmarshal([]byte(Text(string(line))), &got); err != nil || got != want {
			t.Errorf("%q is logged as %q (%v)", text, got, err)
		}
	}
}
