package store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMalformedCredentialsAreNotQuoted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	for _, text := range []string{"id hunter2", "[default]\nhunter2", "[hunter2", "=hunter2"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := (&keySource{flag: file}).Retrieve(); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q gives %v", text, err)
		}
	}
}

func TestInvalidLocationsAreRejected(t *testing.T) {
	for _, l := range []Location{
		{}, {URL: "gs://bucket"}, {URL: "s3://"}, {URL: "s3://key:secret@bucket/p"},
		{URL: "s3://bucket", Endpoint: "127.0.0.1:1"}, {URL: "s3://bucket", Endpoint: "http://key:secret@127.0.0.1:1"},
		{URL: "s3://bucket", Endpoint: "http://127.0.0.1:1/bucket"},
		{URL: "s3://key:sec/ret@bucket/p"}, {URL: "s3:/bucket"}, {URL: "s3:bucket"},
		{URL: "bucket/p", Endpoint: "http://127.0.0.1:1"}, {URL: "bucket/p", Credentials: "file"},
		{URL: "bucket/p", SSE: "AES256"}, {URL: "s3://bucket", SSE: "kms"}, {URL: "s3://bucket", SSE: "aws:kms="},
		{URL: "s3://bucket", SSE: "AES256=key"},
	} {
		if _, err := Open(l); err == nil {
			t.Errorf("%+v is accepted", l)
		}
	}
}
