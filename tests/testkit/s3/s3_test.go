//go:build integration || long

package s3_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"sluice/tests/testkit/need"
	"sluice/tests/testkit/s3"
)

func TestS3RestartsAtItsAddressAndRequiresASignature(t *testing.T) {
	s := need.S3(t)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	s.Kill()
	if _, err := client.Get(s.Endpoint); err == nil {
		t.Fatal("the server responds after Kill")
	}
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	resp, err := client.Get(s.Endpoint + "/" + s3.Bucket)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode < http.StatusBadRequest || !strings.Contains(string(body), "<Error>") {
		t.Errorf("an unsigned request got %s, %q, %v; want an S3 error", resp.Status, body, err)
	}
}
