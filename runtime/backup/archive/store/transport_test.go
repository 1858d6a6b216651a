package store

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

const partBytes = 2 << 20

// link passes 50 KB a second, shared by all who use it.
type link chan struct{}

func (l link) copy(w io.Writer, r io.Reader) error {
	for {
		l <- struct{}{}
		time.Sleep(100 * time.Millisecond)
		<-l
		if _, err := io.CopyN(w, r, 5000); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// buffer reads a request's body at once, as a proxy does, and leaves it readable.
func buffer(r *http.Request) []byte {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body
}

func TestUnansweredRequestIsSentAgainOnANewConnection(t *testing.T) {
	put := func(size int) func(context.Context, Store) error {
		return func(ctx context.Context, s Store) error { return s.Put(ctx, "x", make([]byte, size)) }
	}
	for name, call := range map[string]func(context.Context, Store) error{
		"small put": put(10), "large put": put(partBytes),
		"get":    func(ctx context.Context, s Store) error { _, err := s.Get(ctx, "x"); return err },
		"list":   func(ctx context.Context, s Store) error { _, err := s.List(ctx, "", Span{}); return err },
		"delete": func(ctx context.Context, s Store) error { return s.Delete(ctx, "x") },
	} {
		withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
			must(t, s.Put(t.Context(), "x", nil))
			var lose atomic.Bool
			f.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
				if !lose.Swap(false) {
					return false
				}
				buffer(r)
				<-r.Context().Done()
				return true
			}
			for lost := 1; lost <= 3; lost++ {
				lose.Store(true)
				began := time.Now()
				if err := call(t.Context(), s); err != nil || time.Since(began) != resendTimeoutMin || f.dials != 1+lost {
					t.Errorf("%s: %v after %v and %d connections", name, err, time.Since(began), f.dials)
				}
			}
		})
	}
}

func TestSteadilySlowStoreGetsEachObjectOnce(t *testing.T) {
	withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
		f.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
			buffer(r)
			time.Sleep(25 * time.Second)
			return false
		}
		for range 5 {
			must(t, s.Put(t.Context(), "x", []byte("x")))
		}
		if puts := len(f.sent(http.MethodPut)); puts != 5 {
			t.Errorf("%d uploads", puts)
		}
	})
}

func TestSlowLinkCompletesAPart(t *testing.T) {
	for name, c := range map[string]struct {
		buffered bool
		puts     int
	}{"visible": {false, 2}, "hidden by a buffer": {true, 3}} {
		withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
			data, l := bytes.Repeat([]byte("part"), partBytes/4), make(link, 1)
			f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodGet && r.URL.RawQuery == "" {
					w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
					_ = l.copy(w, bytes.NewReader(data))
					return true
				}
				if c.buffered {
					buffer(r)
				}
				var body bytes.Buffer
				err := l.copy(&body, r.Body)
				r.Body = io.NopCloser(&body)
				return err != nil
			}
			must(t, s.Put(t.Context(), "x", data))
			must(t, s.Put(t.Context(), "y", data))
			got, err := s.Get(t.Context(), "y")
			if puts := len(f.sent(http.MethodPut)); err != nil || puts != c.puts || !bytes.Equal(got, data) {
				t.Errorf("%s: %d uploads, and a download of %d bytes with %v", name, puts, len(got), err)
			}
		})
	}
}

func TestSecondUploadIsNotBrokenOffWhileItMoves(t *testing.T) {
	withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
		var complete atomic.Bool
		f.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodPut && len(f.sent(http.MethodPut)) == 1 {
				buffer(r)
				time.Sleep(resendTimeoutMin + time.Second)
			} else if r.Method == http.MethodPut {
				complete.Store(make(link, 1).copy(io.Discard, r.Body) == nil)
			}
			return false
		}
		must(t, s.Put(t.Context(), "x", make([]byte, 300_000)))
		if !complete.Load() {
			t.Error("the second upload was cut off")
		}
	})
}

func TestStoreThatAcceptsNothingFails(t *testing.T) {
	withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
		must(t, s.Put(t.Context(), "x", nil))
		f.intercept = func(http.ResponseWriter, *http.Request) bool {
			time.Sleep(time.Hour)
			return true
		}
		for _, size := range []int{10, partBytes} {
			began := time.Now()
			err := s.Put(t.Context(), "x", make([]byte, size))
			if took := time.Since(began); !errors.Is(err, errStalled) || Permanent(err) || took > 36*time.Second {
				t.Errorf("%d bytes: %v after %v", size, err, took)
			}
		}
		for operation, err := range tryAll(t, s) {
			if !errors.Is(err, errStalled) {
				t.Errorf("%s gives %v", operation, err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := s.List(ctx, "", Span{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a listing beyond its context gives %v", err)
		}
	})
}

func TestCutResponseIsRequestedAgain(t *testing.T) {
	withFake(t, withKeys(t), func(t *testing.T, f *fake, s Store) {
		must(t, s.Put(t.Context(), "x", []byte("whole")))
		var cuts atomic.Int32
		f.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			if cuts.Add(-1) < 0 {
				return false
			}
			w.Header().Set("Content-Length", "5")
			_, _ = io.WriteString(w, "wh")
			return true
		}
		cuts.Store(triesMax - 1)
		if data, err := s.Get(t.Context(), "x"); string(data) != "whole" || err != nil {
			t.Errorf("got %q and %v", data, err)
		}
		cuts.Store(triesMax - 1)
		_, err := s.List(t.Context(), "", Span{})
		must(t, err)
		cuts.Store(triesMax)
		if _, err := s.Get(t.Context(), "x"); err == nil || Permanent(err) {
			t.Errorf("a body that is always cut gives %v", err)
		}
	})
}
