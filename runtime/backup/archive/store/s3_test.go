package store

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func TestResponsesAreClassified(t *testing.T) {
	for _, c := range []struct {
		status              int
		code                string
		permanent, tooLarge bool
	}{
		{403, "AccessDenied", true, false}, {403, "InvalidAccessKeyId", true, false},
		{404, "NoSuchBucket", true, false},
		{400, "EntityTooLarge", true, true}, {413, "", true, true}, {404, "NoSuchKey", true, false},
		{503, "SlowDown", false, false}, {500, "InternalError", false, false}, {429, "", false, false},
		{400, "RequestTimeout", false, false}, {400, "ExpiredToken", false, false}, {400, "BadDigest", false, false},
	} {
		withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
			f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				return r.Method == http.MethodPut && refuse(w, c.status, c.code, "")
			}
			err := s.Put(t.Context(), "x", nil)
			if err == nil || errors.Is(err, ErrNotFound) || Permanent(err) != c.permanent ||
				errors.Is(err, ErrTooLarge) != c.tooLarge {
				t.Errorf("%+v gives %v", c, err)
			}
		})
	}
}

func TestMissingBucketIsNotAMissingObject(t *testing.T) {
	withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
		f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != "/" {
				return refuse(w, http.StatusNotFound, "NoSuchBucket", "")
			}
			// The server ignores the bucket in the host name.
			_, _ = io.WriteString(w, "<ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>")
			return true
		}
		for _, err := range tryAll(t, s) {
			wantError(t, err, "bucket does not exist")
			if !Permanent(err) || errors.Is(err, ErrNotFound) {
				t.Errorf("%v is classified wrongly", err)
			}
		}
	})
}

func TestListingIsReadUnderEachKnownRootElement(t *testing.T) {
	for _, root := range []string{"ListBucketResult", "ListBucketResultV2", "ListBucketV2Result", "ListObjectsV2Output"} {
		withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
			f.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
				_, _ = fmt.Fprintf(w, "<%s><Name>backups</Name><Contents><Key>p/x</Key></Contents></%[1]s>", root)
				return true
			}
			if names, err := s.List(t.Context(), "", Span{}); err != nil || len(names) != 1 {
				t.Errorf("%s: %v, %v", root, names, err)
			}
		})
	}
}

func TestWebPageIsNotAnEmptyListing(t *testing.T) {
	for _, page := range []string{
		"<html><body><h1>backups</h1>We will be back soon</body></html>",
		"<ListAllMyBucketsResult><Buckets><Name>backups</Name></Buckets></ListAllMyBucketsResult>",
	} {
		for _, connected := range []bool{false, true} {
			withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
				if connected {
					must(t, s.Put(t.Context(), "x", nil))
				}
				f.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
					_, _ = io.WriteString(w, page)
					return true
				}
				_, err := s.List(t.Context(), "", Span{})
				if !errors.Is(err, errNoListing) || Permanent(err) {
					t.Errorf("%s gives %v", page, err)
				}
				if err := s.Put(t.Context(), "y", nil); !connected && err == nil {
					t.Errorf("an upload to %s succeeds", page)
				}
			})
		}
	}
}

func TestPageOfAProxyIsNotAMissingObject(t *testing.T) {
	withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
		f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if strings.HasSuffix(r.URL.Path, "/x") {
				http.NotFound(w, r)
			}
			return strings.HasSuffix(r.URL.Path, "/x")
		}
		_, err := s.Get(t.Context(), "x")
		for _, err := range []error{err, s.Delete(t.Context(), "x")} {
			wantError(t, err, "not from an S3 server")
			if Permanent(err) {
				t.Errorf("%v is not retried", err)
			}
		}
	})
}

func TestPacketThatAFirewallRefusedIsRetried(t *testing.T) {
	if err := (&net.OpError{Op: "dial", Err: syscall.EPERM}); Permanent(err) {
		t.Errorf("%v is not retried", err)
	}
}

func TestAddressingStyleIsFound(t *testing.T) {
	const virtual = "backups.s3.localhost/p/x"
	for _, c := range []struct {
		host, style string
		pathRefused bool
		want        string
	}{
		{"s3.localhost", "", false, "s3.localhost/backups/p/x"},
		{"s3.localhost", "", true, virtual},
		{"backups.s3.localhost", "", true, virtual},
		{"backups.localhost", "", false, "backups.localhost/backups/p/x"},
		{"s3.localhost", "virtual", false, virtual},
		{"s3.localhost", "path", true, ""},
	} {
		l := withKeys(t)
		l.Endpoint = "http://" + c.host
		writeFile(t, homeFile("config"), "[default]\ns3 =\n  addressing_style = "+c.style)
		withFake(t, l, func(t *testing.T, f *fake, s Store) {
			f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				return c.pathRefused && r.Host == "s3.localhost" && refuse(w, 403, "PathStyleDomainForbidden", "")
			}
			err, got := s.Put(t.Context(), "x", nil), ""
			for _, r := range f.sent(http.MethodPut) {
				got += r.Host + r.URL.Path
			}
			if got != c.want || (err == nil) != (c.want != "") {
				t.Errorf("%+v: uploaded to %q with %v", c, got, err)
			}
		})
	}
}

func TestRegionThatTheServerNamesIsUsed(t *testing.T) {
	for named, want := range map[string]string{"<Region>garage</Region>": "", "": "set AWS_REGION"} {
		withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
			f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				return !strings.Contains(r.Header.Get("Authorization"), "/garage/s3/") &&
					refuse(w, http.StatusBadRequest, "AuthorizationHeaderMalformed", named)
			}
			if _, err := s.List(t.Context(), "x", Span{}); want == "" {
				must(t, err)
			} else {
				wantError(t, err, want)
			}
		})
	}
}

func TestUploadsCarryTheEncryptionHeader(t *testing.T) {
	const header, arn = "X-Amz-Server-Side-Encryption", "arn:aws:kms:eu-west-1:1:key/Abc"
	for sse, want := range map[string]string{
		"": "", "AES256": "AES256 ", "aws:kms\n": "aws:kms ", "aws:kms=" + arn: "aws:kms " + arn,
	} {
		l := withKeys(t)
		l.SSE = sse
		withFake(t, l, func(t *testing.T, f *fake, s Store) {
			f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				wrong := (r.Method == http.MethodPut) == (r.Header.Get(header) == "")
				return wrong && refuse(w, 403, "AccessDenied", "")
			}
			err := s.Put(t.Context(), "x", nil)
			if sse == "" {
				wantError(t, err, "set --archive-sse")
				return
			}
			h := f.sent(http.MethodPut)[0].Header
			if got := h.Get(header) + " " + h.Get(header+"-Aws-Kms-Key-Id"); got != want || err != nil {
				t.Errorf("%q sends %q and gives %v", sse, got, err)
			}
			_, err = s.Get(t.Context(), "x")
			must(t, err)
		})
	}
}

func TestEchoedSecretsAreHidden(t *testing.T) {
	l := withKeys(t)
	t.Setenv("AWS_SESSION_TOKEN", "the-token")
	withFake(t, l, func(t *testing.T, f *fake, s Store) {
		f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			return refuse(w, 400, "InvalidToken", "<Message>bad "+r.Header.Get("X-Amz-Security-Token")+"</Message>")
		}
		if err := s.Put(t.Context(), "x", nil); err == nil || err.Error() != "bad ***" || !Permanent(err) {
			t.Errorf("got %v", err)
		}
	})
}

func TestPrivateCAIsTrustedOrTheCauseIsNamed(t *testing.T) {
	server := httptest.NewUnstartedServer(&fake{objects: map[string][]byte{}})
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	dir := t.TempDir()
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	ca := writeFile(t, dir+"/ca", "\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n"))
	config := writeFile(t, dir+"/config", "[default]\nca_bundle = "+ca)
	for _, c := range []struct{ variable, value, want string }{
		{"AWS_CA_BUNDLE", "", "set AWS_CA_BUNDLE or SSL_CERT_FILE"},
		{"AWS_CA_BUNDLE", config, "contains no certificate"},
		{"SSL_CERT_FILE", filepath.Join(dir, "missing"), "SSL_CERT_FILE is unusable: open "},
		{"AWS_CA_BUNDLE", ca + "\n", ""}, {"SSL_CERT_FILE", ca, ""}, {"AWS_CONFIG_FILE", config, ""},
	} {
		withKeys(t)
		t.Setenv(c.variable, c.value)
		s, err := Open(Location{URL: "s3://backups", Endpoint: server.URL})
		must(t, err)
		if err = s.Put(t.Context(), "x", nil); c.want == "" {
			must(t, err)
			continue
		}
		wantError(t, err, c.want)
		if !Permanent(err) {
			t.Errorf("%v is not permanent", err)
		}
	}
}

func TestListingEndsWithItsSpanUnlessTheServerDoesNotSort(t *testing.T) {
	const pages, perPage = 5, 2 * beyondMax
	for sorted, wantPages := range map[bool]int{true: 1, false: pages} {
		withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
			served := 0
			f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				prefix := r.URL.Query().Get("prefix")
				if !strings.HasSuffix(prefix, "log/") {
					return false
				}
				body := fmt.Sprintf("<IsTruncated>%t</IsTruncated><NextContinuationToken>t</NextContinuationToken>",
					served+1 < pages)
				for n := served * perPage; n < (served+1)*perPage; n++ {
					body += fmt.Sprintf("<Contents><Key>%s%04d</Key></Contents>", prefix,
						map[bool]int{true: n, false: pages*perPage - 1 - n}[sorted])
				}
				served++
				_, _ = fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", body)
				return true
			}
			names, err := s.List(t.Context(), "log", Span{Before: "0010"})
			if err != nil || len(names) != 10 || served != wantPages {
				t.Errorf("sorted %t: %d names from %d pages, and %v", sorted, len(names), served, err)
			}
		})
	}
}
