package web

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"path"
	goruntime "runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"github.com/google/pprof/profile"

	"sluice/internal/sleep"
	"sluice/server/access/privilege/hide"
	"sluice/server/access/redact"
)

const symbolRequestBytesMax = 16 << 20

// profiles serves the routes of net/http/pprof. That package is not used, because importing it would publish profiles
// on the http.DefaultServeMux of every program that embeds a member. Sampling rates are left to the program.
func profiles(mux *http.ServeMux) {
	for pattern, handler := range map[string]http.HandlerFunc{
		"{$}":       profileIndex,
		"{name...}": namedProfile,
		"profile":   recording(30*time.Second, pprof.StartCPUProfile, pprof.StopCPUProfile),
		"trace":     recording(time.Second, trace.Start, trace.Stop),
		"symbol":    symbols,
		"cmdline":   commandLine,
	} {
		mux.HandleFunc("/debug/pprof/"+pattern, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Content-Type-Options", "nosniff")
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			handler(w, r)
		})
	}
}

func profileIndex(w http.ResponseWriter, _ *http.Request) {
	page := "<!DOCTYPE html>\n<title>/debug/pprof/</title>\nTypes of profiles available:\n<ul>\n"
	for _, p := range pprof.Profiles() {
		page += fmt.Sprintf("<li><a href='./%s?debug=1'>%[1]s</a> (%d)\n", html.EscapeString(p.Name()), p.Count())
	}
	for _, link := range []string{"goroutine?debug=2", "profile", "trace", "symbol", "cmdline"} {
		page += fmt.Sprintf("<li><a href='%s'>%[1]s</a>\n", link)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = io.WriteString(w, page+"</ul>\n")
}

func commandLine(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, strings.Join(hide.Args(redact.Args(os.Args)), "\x00"))
}

// recording serves a CPU profile or an execution trace. A missing or invalid duration selects the default.
func recording(defaultDuration time.Duration, start func(io.Writer) error, stop func()) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		setAttachment(w, r)
		if err := start(w); err != nil {
			profileError(w, http.StatusInternalServerError, "Could not start recording: "+err.Error())
			return
		}
		defer stop()
		sleep.For(r.Context(), cmp.Or(profileDuration(r), defaultDuration))
	}
}

// namedProfile serves a runtime/pprof profile, or with ?seconds=N its change over that time.
func namedProfile(w http.ResponseWriter, r *http.Request) {
	p := pprof.Lookup(r.PathValue("name"))
	debug, _ := strconv.Atoi(r.FormValue("debug"))
	switch {
	case p == nil:
		profileError(w, http.StatusNotFound, "Unknown profile")
	case r.FormValue("seconds") == "":
		if gc, _ := strconv.Atoi(r.FormValue("gc")); gc > 0 && p.Name() == "heap" {
			goruntime.GC()
		}
		if debug == 0 {
			setAttachment(w, r)
		}
		_ = p.WriteTo(w, debug) // fails only if the client has gone
	case profileDuration(r) == 0:
		profileError(w, http.StatusBadRequest, `invalid value for "seconds" - must be a positive number`)
	case debug != 0:
		profileError(w, http.StatusBadRequest, "seconds and debug params are incompatible")
	default:
		delta, err := deltaProfile(r.Context(), p, profileDuration(r))
		if err != nil {
			profileError(w, http.StatusInternalServerError, err.Error())
			return
		}
		setAttachment(w, r)
		_ = delta.Write(w)
	}
}

func deltaProfile(ctx context.Context, p *pprof.Profile, d time.Duration) (*profile.Profile, error) {
	before, err := collectProfile(p)
	if err != nil {
		return nil, err
	}
	sleep.For(ctx, d)
	after, err := collectProfile(p)
	if err != nil {
		return nil, err
	}
	before.Scale(-1)
	delta, err := profile.Merge([]*profile.Profile{before, after})
	if err != nil {
		return nil, err
	}
	delta.TimeNanos, delta.DurationNanos = after.TimeNanos, after.TimeNanos-before.TimeNanos
	return delta, nil
}

func collectProfile(p *pprof.Profile) (*profile.Profile, error) {
	var encoded bytes.Buffer
	if err := p.WriteTo(&encoded, 0); err != nil {
		return nil, err
	}
	return profile.Parse(&encoded)
}

// symbols maps program counters, separated by "+" in the query or the POST body, to function names.
func symbols(w http.ResponseWriter, r *http.Request) {
	counters := r.URL.RawQuery
	if r.Method == http.MethodPost {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, symbolRequestBytesMax))
		if err != nil {
			profileError(w, http.StatusBadRequest, err.Error())
			return
		}
		counters = string(body)
	}
	_, _ = io.WriteString(w, "num_symbols: 1\n") // pprof only checks that it is not 0
	for word := range strings.SplitSeq(counters, "+") {
		pc, _ := strconv.ParseUint(word, 0, 64)
		if f := goruntime.FuncForPC(uintptr(pc)); f != nil {
			_, _ = fmt.Fprintf(w, "%#x %s\n", pc, f.Name())
		}
	}
}

// profileDuration returns the "seconds" parameter, or 0 if it is not a positive number.
func profileDuration(r *http.Request) time.Duration {
	seconds := r.FormValue("seconds")
	if _, err := strconv.ParseFloat(seconds, 64); err != nil {
		return 0
	}
	d, _ := time.ParseDuration(seconds + "s") // 0 on overflow
	return max(d, 0)
}

func setAttachment(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", path.Base(r.URL.Path)))
}

func profileError(w http.ResponseWriter, status int, message string) {
	w.Header().Set("X-Go-Pprof", "1") // makes go tool pprof print the message
	w.Header().Del("Content-Disposition")
	http.Error(w, message, status)
}
