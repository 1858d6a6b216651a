//go:build integration || long

package store

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit/need"
	rclone "sluice/tests/testkit/s3"
)

func TestStoresBehaveAlike(t *testing.T) {
	server, file := need.S3(t), filepath.Join(t.TempDir(), "credentials")
	keys := "[default]\naws_access_key_id=" + rclone.AccessKey + "\naws_secret_access_key=" + rclone.SecretKey
	if err := os.WriteFile(file, []byte(keys), 0o600); err != nil {
		t.Fatal(err)
	}
	isolate(t)
	for _, url := range []string{t.TempDir(), "s3://" + rclone.Bucket, "s3://" + rclone.Bucket + "/p/q/"} {
		l := Location{URL: url}
		if l.IsS3() {
			l.Endpoint, l.Credentials = server.Endpoint, file
		}
		s, err := Open(l)
		if err != nil {
			t.Fatal(err)
		}
		ctx := t.Context()
		lists := func(dir string, within Span, want ...string) {
			t.Helper()
			if got, err := s.List(ctx, dir, within); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: %q in %+v lists %q and %v, want %q", url, dir, within, got, err, want)
			}
		}
		lists("", Span{})
		for _, name := range []string{"h/log/3", "h/log/1", "h/log/2", "h/log/4", "h2/x"} {
			if err := s.Put(ctx, name, []byte(name)); err != nil {
				t.Fatal(err)
			}
		}
		lists("", Span{}, "h", "h2")
		lists("h/log", Span{After: "10", Before: "4"}, "2", "3")
		lists("h/none", Span{})
		if data, err := s.Get(ctx, "h/log/2"); string(data) != "h/log/2" || err != nil {
			t.Errorf("%s: got %q and %v", url, data, err)
		}
		if err := errors.Join(s.Delete(ctx, "h/log/2"), s.Delete(ctx, "h/log/2")); err != nil {
			t.Errorf("%s: %v", url, err)
		}
		if _, err := s.Get(ctx, "h/log/2"); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s: a deleted object gives %v", url, err)
		}
	}
}

func TestMissingKeysAreNotSoughtElsewhere(t *testing.T) {
	server := need.S3(t)
	isolate(t)
	if keys, err := (&keySource{}).Retrieve(); err != nil || !keys.SignerType.IsAnonymous() {
		t.Errorf("without keys: %v, %v", keys.SignerType, err)
	}
	s, err := Open(Location{URL: "s3://" + rclone.Bucket, Endpoint: server.Endpoint})
	if err == nil {
		_, err = s.List(t.Context(), "", Span{})
	}
	if err == nil || !strings.Contains(err.Error(), "set AWS_ACCESS_KEY_ID") {
		t.Errorf("a listing without keys gives %v", err)
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "missing"))
	if _, err := (&keySource{}).Retrieve(); !errors.Is(err, os.ErrNotExist) || errors.Is(err, ErrNotFound) {
		t.Errorf("with a missing file: %v", err)
	}
}
