package cli

import (
	"net"
	"strings"
	"testing"

	"sluice/server/logging"
	"sluice/tests/testkit/need"
)

func TestWordsInPlaceOfFlags(t *testing.T) {
	for _, c := range []struct {
		args           string
		code           int
		stdout, stderr string
	}{
		{"help", 0, "sluice --version", ""},
		{"help help", 0, "\n  sluice status\n", ""},
		{"--help", 0, "\n  sluice status\n", "Usage:"},
		{"help status", 0, "Usage: sluice status", ""},
		{"help gateway start", 0, "Usage:\n  sluice gateway start", ""},
		{"grpc-proxy --help", 0, "Usage:\n  sluice grpc-proxy", ""},
		{"help --man", 0, ".SH SLUICE STATUS\n", ""},
		{"completion zsh", 0, "#compdef sluice", ""},
		{"completion csh", 2, "", `unknown shell "csh"`},
		{"completion", 2, "", "bash, zsh, fish"},
		{"version", 0, "etcd Version: 3.7.4\n", ""},
		{"tun", 1, "", `"tun" is not a valid flag or command. Did you mean sluice tune?`},
		{"help statsu", 1, "", "sluice status?"},
		{"http://root:secret@host:1", 1, "", `"http://***@host:1" is not a valid flag or command.` + "\n"},
	} {
		var stdout, stderr strings.Builder
		code, _ := run(Invocation{
			Args: strings.Fields("sluice " + c.args), Streams: logging.Streams{Stdout: &stdout, Stderr: &stderr},
		}, nil)
		if code != c.code || !strings.Contains(stdout.String(), c.stdout) || !strings.Contains(stderr.String(), c.stderr) ||
			c.stderr == "" && stderr.Len() > 0 || strings.Contains(stderr.String(), `"level"`) {
			t.Errorf("%s: exit status %d\n%s\n%s", c.args, code, &stdout, &stderr)
		}
	}
}

func TestHelpSaysWhatSluiceIsAndListsLocalFirst(t *testing.T) {
	for _, arg := range []string{"--help", "-h", "help"} {
		var out strings.Builder
		in := Invocation{Args: []string{"sluice", arg}, Streams: logging.Streams{Stdout: &out, Stderr: &out}}
		run(in, extraCommand("local", nil))
		paragraphs := strings.Split(out.String(), "\n\n")
		for i, want := range []string{"Sluice is a consistent key-value store", "Commands", "  sluice local\n"} {
			if i >= len(paragraphs) || !strings.HasPrefix(paragraphs[i], want) {
				t.Errorf("%s: paragraph %d does not begin with %q in %.300q", arg, i+1, want, &out)
			}
		}
	}
}

func TestPortInUseIsExplainedWithoutStackTraces(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	client, peer := "http://"+need.Address(t), "http://"+need.Address(t)
	for _, kind := range []string{"peer", "client", "metrics"} {
		out, _ := command(t, t.TempDir(), nil, "--listen-client-urls="+client, "--advertise-client-urls="+client,
			"--listen-peer-urls="+peer, "--listen-"+kind+"-urls=http://"+taken.Addr().String()).CombinedOutput()
		text := string(out)
		if !strings.Contains(text, `"hint":"the port is in use`) || strings.Contains(text, "stacktrace") {
			t.Errorf("%s: %s", kind, text)
		}
	}
}
