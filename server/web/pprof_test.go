package web

import (
	"fmt"
	"net/http"
	"net/http/pprof"
	goruntime "runtime"
	"testing"

	"github.com/google/pprof/profile"
)

func TestProfilesMatchStandardLibrary(t *testing.T) {
	ours := http.NewServeMux()
	profiles(ours)
	pc, _, _, _ := goruntime.Caller(0)
	for _, c := range []struct {
		path     string
		standard http.HandlerFunc
		sameBody bool
	}{
		{"", pprof.Index, false}, {"heap?gc=1", pprof.Index, false}, {"goroutine?debug=2", pprof.Index, false},
		{"unknown", pprof.Index, true}, {"heap?seconds=1m", pprof.Index, false},
		{"heap?seconds=1&debug=1", pprof.Index, true}, {"cmdline", pprof.Cmdline, true},
		{fmt.Sprintf("symbol?%#x+0+x", pc), pprof.Symbol, true}, {"trace?seconds=0.01", pprof.Trace, false},
	} {
		path := "/debug/pprof/" + c.path
		got, want := get(ours, http.MethodGet, path), get(c.standard, http.MethodGet, path)
		if got.Code != want.Code || fmt.Sprint(got.Header()) != fmt.Sprint(want.Header()) {
			t.Errorf("%s: %d %v, want %d %v", path, got.Code, got.Header(), want.Code, want.Header())
		}
		if got.Body.Len() == 0 || c.sameBody && got.Body.String() != want.Body.String() {
			t.Errorf("%s: body %q, want %q", path, got.Body, want.Body)
		}
	}
}

func TestTimedProfilesParse(t *testing.T) {
	mux := http.NewServeMux()
	profiles(mux)
	for name, kind := range map[string]string{"profile": "cpu", "allocs": "space"} {
		p, err := profile.Parse(get(mux, http.MethodGet, "/debug/pprof/"+name+"?seconds=0.05").Body)
		if err != nil || p.PeriodType.Type != kind || p.DurationNanos <= 0 {
			t.Errorf("%s: %v, %v", name, p, err)
		}
	}
}
