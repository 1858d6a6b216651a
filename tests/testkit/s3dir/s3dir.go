// Package s3dir serves a directory as an S3 bucket, for tests that need a store with faults.
//
// Unlike rclone, it caches nothing and stores objects atomically, so a test may move the files or read them as a
// directory archive at any time. It does not check signatures, and every listing is one page.
package s3dir

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice/internal/sleep"
)

// URL is the archive URL of the directory.
const URL = "s3://" + bucket

const bucket = "archive"

// Env returns the variables that keep a client from looking for other credentials.
func Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=test-id", "AWS_SECRET_ACCESS_KEY=test-secret", "AWS_REGION=us-east-1"}
}

// Faults says how a server misbehaves. It is also unavailable while its directory is missing.
type Faults struct {
	Deny         string        // an HTTP method that is forbidden on objects
	Delay        time.Duration // of every request
	BodyBytesMax int64         // 0 is no limit
}

// Server is an S3 server on loopback.
type Server struct {
	Endpoint string
	// The numbers of names that it has listed, and of the objects that it has sent.
	Listed, Downloads atomic.Int64

	dir, staging string
	faults       atomic.Pointer[Faults]
}

// Start serves dir until the test ends. Uploads in progress are kept in its parent directory.
func Start(t testing.TB, dir string) *Server {
	s := &Server{dir: dir, staging: filepath.Dir(dir)}
	s.Set(Faults{})
	server := httptest.NewServer(http.HandlerFunc(s.serve))
	t.Cleanup(server.Close)
	s.Endpoint = server.URL
	return s
}

// Set replaces the faults.
func (s *Server) Set(f Faults) { s.faults.Store(&f) }

// Flags returns the flags of a member that archives to s.
func (s *Server) Flags() []string {
	return []string{"--archive-url=" + URL, "--archive-endpoint=" + s.Endpoint}
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	faults := s.faults.Load()
	body, err := io.ReadAll(r.Body)
	if err != nil || !sleep.For(r.Context(), faults.Delay) {
		return
	}
	key := strings.Trim(strings.TrimPrefix(r.URL.Path, "/"+bucket), "/")
	switch {
	case !s.available():
		err = fs.ErrClosed
	case faults.BodyBytesMax > 0 && int64(len(body)) > faults.BodyBytesMax:
		w.WriteHeader(http.StatusRequestEntityTooLarge)
	case key == "":
		err = s.list(w, r.URL.Query().Get("prefix"), r.URL.Query().Get("start-after"))
	case r.Method == faults.Deny:
		refuse(w, http.StatusForbidden, "AccessDenied")
	case r.Method == http.MethodPut:
		err = s.put(key, body)
	case r.Method == http.MethodDelete:
		if err = os.Remove(s.path(key)); err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	default:
		err = s.get(w, key)
	}
	if errors.Is(err, fs.ErrNotExist) && s.available() {
		refuse(w, http.StatusNotFound, "NoSuchKey")
	} else if err != nil {
		refuse(w, http.StatusServiceUnavailable, "ServiceUnavailable")
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code) // the client may be gone
}

func (s *Server) available() bool {
	_, err := os.Stat(s.dir)
	return err == nil
}

func (s *Server) path(key string) string { return filepath.Join(s.dir, filepath.Clean("/"+key)) }

func (s *Server) put(key string, body []byte) error {
	root, err := os.OpenRoot(s.dir) // os.MkdirAll would recreate a directory that the test has just moved
	if err != nil {
		return err
	}
	if err := errors.Join(root.MkdirAll(filepath.Dir(key), 0o700), root.Close()); err != nil {
		return err
	}
	f, err := os.CreateTemp(s.staging, "upload-")
	if err != nil {
		return err
	}
	_, err = f.Write(body)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), s.path(key))
}

func (s *Server) get(w http.ResponseWriter, key string) error {
	object, err := os.ReadFile(s.path(key))
	if err != nil {
		return err
	}
	s.Downloads.Add(1)
	w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	_, _ = w.Write(object) // the client may be gone
	return nil
}

func (s *Server) list(w http.ResponseWriter, prefix, after string) error {
	entries, err := os.ReadDir(s.path(prefix))
	if err != nil && (!errors.Is(err, fs.ErrNotExist) || !s.available()) {
		return err
	}
	type object struct{ Key string }
	type directory struct{ Prefix string }
	var page struct {
		XMLName        xml.Name `xml:"ListBucketResult"`
		Contents       []object
		CommonPrefixes []directory
	}
	for _, e := range entries {
		switch key := prefix + e.Name(); {
		case key <= after:
		case e.IsDir():
			page.CommonPrefixes = append(page.CommonPrefixes, directory{key + "/"})
		default:
			page.Contents = append(page.Contents, object{key})
		}
	}
	s.Listed.Add(int64(len(page.Contents) + len(page.CommonPrefixes)))
	_ = xml.NewEncoder(w).Encode(page) // the client may be gone
	return nil
}
