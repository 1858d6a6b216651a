//go:build long

package conformance

import (
	"encoding/xml"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
)

// deviations are the cases of h2spec that Sluice fails, by section and title. In all but the first etcd does the same.
func deviations() map[string]string {
	const (
		answered = "a call that is no gRPC call is answered and forgotten before the frame comes"
		priority = "priorities are not read: RFC 9113 has done away with them"
		length   = "gRPC has its own lengths"
		ignored  = "grpc-go accepts it, and clients may depend on that"
	)
	return map[string]string{
		"http2/3.5 Sends invalid connection preface": "who does not speak HTTP/2 is told so in HTTP/1.1",

		"generic/2 Sends a WINDOW_UPDATE frame on half-closed (remote) stream":                                           answered,
		"generic/2 Sends a PRIORITY frame on half-closed (remote) stream":                                                answered,
		"http2/5.1.2 Sends HEADERS frames that causes their advertised concurrent stream limit to be exceeded":           answered,
		"http2/5.1 half closed (remote): Sends a DATA frame":                                                             answered,
		"http2/5.1 closed: Sends a DATA frame after sending RST_STREAM frame":                                            answered,
		"http2/5.1 closed: Sends a DATA frame":                                                                           answered,
		`http2/6.1 Sends a DATA frame on the stream that is not in "open" or "half-closed (local)" state`:                answered,
		"http2/6.9 Sends a WINDOW_UPDATE frame with a flow control window increment of 0 on a stream":                    answered,
		"http2/6.9.1 Sends multiple WINDOW_UPDATE frames increasing the flow control window to above 2^31-1 on a stream": answered,

		"http2/5.1 idle: Sends a DATA frame":                                                                 ignored,
		"http2/5.1 idle: Sends a RST_STREAM frame":                                                           ignored,
		"http2/5.1 idle: Sends a WINDOW_UPDATE frame":                                                        ignored,
		"http2/6.4 Sends a RST_STREAM frame on a idle stream":                                                ignored,
		"http2/6.5.2 SETTINGS_ENABLE_PUSH (0x2): Sends the value other than 0 or 1":                          ignored,
		"http2/6.5.2 SETTINGS_MAX_FRAME_SIZE (0x5): Sends the value below the initial value":                 ignored,
		"http2/6.5.2 SETTINGS_MAX_FRAME_SIZE (0x5): Sends the value above the maximum allowed frame size":    ignored,
		"http2/6.9.1 Sends multiple WINDOW_UPDATE frames increasing the flow control window to above 2^31-1": ignored,
		"http2/8.2 Sends a PUSH_PROMISE frame":                                                               ignored,

		"http2/5.3.1 Sends HEADERS frame that depend on itself":  priority,
		"http2/5.3.1 Sends PRIORITY frame that depend on itself": priority,

		`http2/8.1.2.6 Sends a HEADERS frame with the "content-length" header field which does not equal the DATA frame payload length`:                      length,
		`http2/8.1.2.6 Sends a HEADERS frame with the "content-length" header field which does not equal the sum of the multiple DATA frames payload length`: length,
	}
}

// TestHTTP2Specification lets h2spec judge the transport, in the clear and within TLS. It waits for two seconds where an
// answer is missing: Sluice gives a client one to take its last words before it closes the connection.
func TestHTTP2Specification(t *testing.T) {
	program := need.H2spec(t)
	for _, c := range []struct {
		name   string
		member func(t *testing.T, flags ...string) *process.Daemon
		flags  []string
	}{
		{"clear", sluice, nil}, {"TLS", secure, []string{"--tls", "--insecure"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d := c.member(t, "--max-concurrent-streams=100") // else h2spec opens two billions
			start(t, d)
			where, err := url.Parse(d.Client)
			if err != nil {
				t.Fatal(err)
			}
			report := filepath.Join(t.TempDir(), "report.xml")
			flags := append(c.flags, "--host", where.Hostname(), "--port", where.Port(), "--timeout", "2", "--junit-report", report)
			out, err := exec.CommandContext(t.Context(), program, flags...).CombinedOutput()
			if err == nil {
				t.Errorf("no case failed: there are no deviations any more\n%s", out)
			}
			judge(t, report)
		})
	}
}

// judge reads h2spec's report.
func judge(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var report struct {
		Suites []struct {
			Cases []struct {
				Section string  `xml:"package,attr"`
				Title   string  `xml:"classname,attr"`
				Error   *string `xml:"error"`
			} `xml:"testcase"`
		} `xml:"testsuite"`
	}
	if err := xml.Unmarshal(text, &report); err != nil {
		t.Fatal(err)
	}
	passed, deviates := 0, deviations()
	for _, suite := range report.Suites {
		for _, c := range suite.Cases {
			name := c.Section + " " + c.Title
			switch _, known := deviates[name]; {
			case c.Error == nil:
				passed++
			case !known:
				t.Errorf("%s: want and got\n%s", name, *c.Error)
			}
		}
	}
	if passed < 111 {
		t.Errorf("%d cases passed", passed)
	}
}
