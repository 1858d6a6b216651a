package daemon

import (
	"testing"

	"sluice/server/config"
)

func TestJaegersURLHasNoCredentials(t *testing.T) {
	for given, want := range map[string]string{
		"http://jaeger:16686/ui":          "http://jaeger:16686/ui",
		"https://me:secret@jaeger/ui":     "https://jaeger/ui",
		"https://me:12/secret@jaeger":     "",
		"https://me:sec%25zzret@jaeger/a": "",
		"me:secret@jaeger":                "",
	} {
		c := new(config.Config)
		c.Trace.Environment = map[string]string{"OTEL_RESOURCE_ATTRIBUTES": "a=b,sluice.jaeger.url=" + given}
		if got := jaegerURL(c); got != want {
			t.Errorf("%s: got %q, want %q", given, got, want)
		}
	}
}
