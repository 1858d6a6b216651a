package adminclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sluice/server/cli/cmdline"
	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

// resolve describes the target of a line that has variables first, as in a shell. It contacts no endpoint, except for
// one on the command line that has no scheme while only variables ask for TLS.
func resolve(line string) string {
	words := strings.Fields(line)
	var environ []string
	for len(words) > 0 && words[0][0] != '-' {
		environ, words = append(environ, words[0]), words[1:]
	}
	var f Flags
	var stderr strings.Builder
	var t Target
	cmd := &cobra.Command{Args: f.Load, RunE: func(*cobra.Command, []string) (err error) {
		t, err = f.Target(&stderr)
		return err
	}}
	f.Register(cmd)
	if code, _ := cmdline.Run(context.Background(), cmd, words, environ, io.Discard, &stderr); code != 0 {
		return fmt.Sprintf("status %d%s", code, &stderr) // the message begins with a colon
	}
	c, err := New(t)
	if err != nil {
		return err.Error()
	}
	where := c.Entry[0].base
	if c.Entry[0].Socket {
		where = t.DataDir
	}
	if t.TLS != nil {
		where += fmt.Sprintf(" tls(ca=%t certs=%d unchecked=%t needed=%t)",
			t.TLS.RootCAs != nil, len(t.TLS.Certificates), t.TLS.InsecureSkipVerify, t.NeedsTLS())
	}
	return fmt.Sprintf("at %s login=%s/%s/%s timeout=%v dial=%v as %s. %s",
		where, t.User, t.Password, t.Token, f.Timeout, t.Dialer.Timeout, f.Output, &stderr)
}

func wantTargets(t *testing.T, cases map[string]string) {
	t.Helper()
	for line, want := range cases {
		if got := resolve(line); !strings.Contains(got, want) {
			t.Errorf("%s\n got %s\nwant %s", line, got, want)
		}
	}
}

// enterDirectory changes to a directory with the files ca, crt and key.
func enterDirectory(t *testing.T) {
	t.Helper()
	t.Chdir(testkit.ShortDir(t))
	ca := pki.NewCA(t, "ca")
	root := ca.Issue(t, "root")
	for name, pem := range map[string][]byte{"ca": ca.CertPEM, "crt": root.CertPEM, "key": root.KeyPEM} {
		testkit.Check(t, os.WriteFile(name, pem, 0o600))
	}
}

func TestReleasedConnectionFlagsKeepTheirMeaning(t *testing.T) {
	enterDirectory(t)
	wantTargets(t, map[string]string{
		"--data-dir d":                      "at d login=// timeout=10s dial=5s as table",
		"ETCD_DATA_DIR=d":                   "at d ",
		"ETCD_DATA_DIR=d --data-dir e":      "at e ",
		"--data-dir d --endpoint a:1":       "at http://a:1 ",
		"--data-dir d --endpoint=":          "at d ",
		"--endpoints https://a:1/path,b:2":  "at https://a:1 ",
		"--endpoint https://balancer":       "at https://balancer ",
		"--endpoint a:1 --cacert ca":        "at https://a:1 tls(ca=true certs=0 unchecked=false needed=true)",
		"--cert crt --key key --data-dir d": "at d tls(ca=false certs=1 unchecked=false needed=true)",
		"--timeout 3s -o json":              "timeout=3s dial=5s as json",
		"--token t --user u":                "login=u//t",
		"--user u:p:q":                      "login=u/p:q/",
		"ETCDCTL_USER=u:p --user=":          "login=//",

		"--endpoint a:1 --insecure-skip-tls-verify":        "at https://a:1 tls(ca=false certs=0 unchecked=true",
		"ETCDCTL_USER=u ETCDCTL_PASSWORD=p --endpoint a:1": "login=u/p/",
		"ETCDCTL_USER=u:p ETCDCTL_PASSWORD=x":              "login=u/p/",
		"ETCDCTL_PASSWORD=x --user u:p":                    "login=u/p/",
	})
}

func TestEtcdctlsFlagsAndVariablesApply(t *testing.T) {
	enterDirectory(t)
	const fallback = DefaultVariable + "=default:9 "
	wantTargets(t, map[string]string{
		fallback:                             "at http://default:9 ",
		fallback + "ETCDCTL_CACERT=ca":       "at https://default:9 ",
		fallback + "ETCDCTL_ENDPOINTS=a:1":   "at http://a:1 ",
		fallback + "--endpoints=":            "status 2: --endpoints is empty",
		fallback + "ETCDCTL_DISCOVERY_SRV=x": "status 2: ETCDCTL_DISCOVERY_SRV is not supported",

		"ETCDCTL_ENDPOINTS=a:1 ETCDCTL_CACERT=ca ETCDCTL_CERT=crt ETCDCTL_KEY=key": "https://a:1 tls(ca=true certs=1",
		"ETCDCTL_ENDPOINTS=a:1 ETCDCTL_KEY=key --cert crt":                         "certs=1",
		"ETCDCTL_ENDPOINTS=a:1 ETCDCTL_INSECURE_TRANSPORT=false":                   "at https://a:1 ",
		"ETCDCTL_ENDPOINTS=a:1 ETCDCTL_CACERT=ca --cacert=":                        "at http://a:1 login",
		"ETCDCTL_ENDPOINTS=a:1 ETCDCTL_CACERT=gone":                                "status 2: read ETCDCTL_CACERT",
		"ETCDCTL_ENDPOINTS=a:1 ETCDCTL_DIAL_TIMEOUT=soon":                          `status 2: invalid value "soon"`,
		"ETCDCTL_COMMAND_TIMEOUT=1m ETCDCTL_DIAL_TIMEOUT=2s":                       "timeout=1m0s dial=2s",

		"ETCDCTL_COMMAND_TIMEOUT=1m --timeout 2s": "timeout=2s",
		"ETCDCTL_AUTH_JWT_TOKEN=t":                "login=//t",
		"--auth-jwt-token t --command-timeout 1s": "login=//t timeout=1s",
		"--user a:b --password p":                 "login=a:b/p/",
		"--password p":                            "status 2: --password needs --user",
		"-w json":                                 "as json",
		"--write-out=simple":                      "as table",
		"-w fields":                               "must be table or json",
		"--cacert gone":                           "status 2: read --cacert",
		"--cert crt":                              "status 2: --cert and --key",
		"--endpoints unix://a":                    "status 2: endpoint",
	})
}

func TestUnusablePartOfATLSFileCausesOnlyAWarning(t *testing.T) {
	enterDirectory(t)
	const damaged = "-----BEGIN CERTIFICATE-----\nMIIB\n"
	testkit.Check(t, os.WriteFile("bad", []byte(damaged), 0o600))
	for _, name := range []string{"ca", "crt", "key"} {
		intact, err := os.ReadFile(name)
		testkit.Check(t, err)
		testkit.Check(t, os.WriteFile("bad-"+name, append([]byte(damaged), intact...), 0o600))
	}
	warning := func(setting, file string) string {
		return "as table. Warning: ignoring a part of " + setting + ": " + file + ", line 1: the block is truncated"
	}
	wantTargets(t, map[string]string{
		"--endpoint a:1 --cacert bad-ca":               warning("--cacert", "bad-ca"),
		"ETCDCTL_CACERT=bad-ca --endpoint https://a:1": warning("ETCDCTL_CACERT", "bad-ca"),
		"--endpoint a:1 --cert bad-crt --key key":      warning("--cert or --key", "bad-crt"),
		"--endpoint a:1 --cert crt --key bad-key":      warning("--cert or --key", "bad-key"),

		"--endpoint a:1 --cacert bad-ca --cert bad-crt --key bad-key": "at https://a:1 tls(ca=true certs=1",
		"--endpoint a:1 --cacert bad":                                 "status 2: --cacert bad contains no certificate",
		"--endpoint a:1 --cert crt --key bad":                         "status 2: read --cert and --key",
	})
	for _, line := range []string{
		"ETCDCTL_CACERT=bad-ca --data-dir d", // which uses no TLS
		"ETCDCTL_CACERT=bad-ca ETCDCTL_DIAL_TIMEOUT=soon --endpoint a:1",
	} {
		if got := resolve(line); !strings.HasPrefix(got, "at ") || strings.Contains(got, "Warning") {
			t.Errorf("%s: got %s, want no warning about a file that is not used", line, got)
		}
	}
}

func TestVariablesDoNotDivertACommandThatNamesItsMember(t *testing.T) {
	enterDirectory(t)
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	defer secure.Close()
	const exported = DefaultVariable + "=default:9 ETCDCTL_ENDPOINTS=https://other:1 ETCDCTL_CACERT=ca "
	wantTargets(t, map[string]string{
		exported + "--endpoint http://a:1":                         "at http://a:1 ",
		exported + "--endpoint " + plain.Listener.Addr().String():  "at " + plain.URL,
		exported + "--endpoint " + secure.Listener.Addr().String(): "at " + secure.URL,
		exported + "--data-dir d":                                  "at d tls(ca=true certs=0 unchecked=false needed=false)",
		exported + "ETCD_DATA_DIR=d":                               "Using the member in d, not ETCDCTL_ENDPOINTS",

		"ETCDCTL_CACERT=gone --data-dir d":                       "at d login",
		"ETCDCTL_CACERT=gone --endpoint https://a:1":             "Ignoring etcdctl's variables",
		"ETCDCTL_COMMAND_TIMEOUT=soon --endpoint a:1":            "at http://a:1 login=// timeout=10s",
		"ETCDCTL_WRITE_OUT=json":                                 "as table",
		"ETCDCTL_USER=u:p ETCDCTL_AUTH_JWT_TOKEN=t --data-dir d": "login=u/p/ ",
	})

	testkit.Check(t, os.Mkdir(defaultDataDir, 0o700))
	wantTargets(t, map[string]string{exported: "Using the member in default.etcd, not ETCDCTL_ENDPOINTS"})
}

func TestVariablesForTLSAllowPlainHTTPOnlyWhereItIsServed(t *testing.T) {
	enterDirectory(t)
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	defer secure.Close()
	toPlain, toSecure := plain.Listener.Addr().String(), secure.Listener.Addr().String()
	for _, variables := range []string{
		"ETCDCTL_CACERT=ca", "ETCDCTL_CACERT=gone", "ETCDCTL_CERT=crt", "ETCDCTL_CACERT=ca ETCDCTL_COMMAND_TIMEOUT=30",
	} {
		line := variables + " ETCDCTL_USER=u:p --endpoints "
		wantTargets(t, map[string]string{
			line + toSecure:                 "at " + secure.URL,
			line + toSecure + "," + toPlain: "at " + secure.URL,
			line + toPlain + "," + toSecure: "at " + plain.URL,
		})
	}
}

func TestFailureNamesAMissingPortAndTheDefault(t *testing.T) {
	for want, target := range map[string]Target{
		"the endpoint has no port": {Endpoints: []string{"host"}},
		"this is the default":      {Endpoints: []string{"host:1"}, Guessed: true},
	} {
		c, err := New(target)
		testkit.Check(t, err)
		c.Entry[0].transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: errors.New("refused")}
		}
		c.Entry[0].probe.Dial = c.Entry[0].transport.DialContext
		if _, err := c.Cluster(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestHelpListsEveryFlagOnce(t *testing.T) {
	cmd := new(cobra.Command)
	cmd.Flags().String("own", "", "a `file`")
	new(Flags).Register(cmd)
	var out strings.Builder
	code, _ := cmdline.Run(t.Context(), cmd, []string{"-h"}, nil, &out, io.Discard)
	for _, want := range []string{"--own FILE ", "--endpoints URLS", "--data-dir ", "-w, "} {
		if strings.Count(out.String(), "\n  "+want) != 1 || code != 0 {
			t.Errorf("exit status %d: want %q once in:\n%s", code, want, &out)
		}
	}
}
