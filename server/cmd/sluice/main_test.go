package main

import (
	"flag"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"sluice/internal/help"
	"sluice/server/cli"
	"sluice/server/cli/cmdline"
)

var rewrite = flag.Bool("rewrite", false, "update docs/commands.md")

func TestCommandReferenceIsCurrent(t *testing.T) {
	const page, wordsMax = "../../../docs/commands.md", 1800
	want := reference(cli.Root(extra...))
	if *rewrite {
		if err := os.WriteFile(page, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(page); err != nil || string(got) != want {
		t.Errorf("docs/commands.md is out of date (%v): run go generate ./server/cmd/sluice", err)
	}
	if words := len(strings.Fields(want)); words > wordsMax {
		t.Errorf("the page has %d words, want at most %d", words, wordsMax)
	}
}

// output returns what a command line prints, which must succeed.
func output(t *testing.T, args ...string) string {
	t.Helper()
	var out strings.Builder
	if code, _ := cmdline.Run(t.Context(), cli.Root(extra...), args, nil, &out, io.Discard); code != 0 {
		t.Errorf("sluice %q: exit status %d", args, code)
	}
	return out.String()
}

func TestCompletions(t *testing.T) {
	for line, want := range map[string]string{
		"st":                           "status",
		"--listen-cl":                  "--listen-client-urls",
		"status --wa":                  "--watch",
		"status --watch --cace":        "--cacert",
		"status --endpoint a:1 -w ":    "json",
		"usage -o ":                    "table",
		"tune --cluster ":              "mailbox-watch",
		"revert --prefix a --pre":      "--prefix",
		"revert --base":                "--base-before",
		"doctor --wal":                 "--wal-dir",
		"restore f --bump":             "--bump-revision",
		"archive ":                     "verify",
		"archive verify --max":         "--max-age",
		"archive base --data":          "--data-dir",
		"bench sw":                     "sweep",
		"bench --work":                 "--workload",
		"bench sweep --va":             "--vary",
		"grpc-proxy start --namespace": "--namespace",
		"completion ":                  "fish",
	} {
		out := output(t, strings.Split("__complete "+line, " ")...)
		if !slices.Contains(strings.Fields(out), want) {
			t.Errorf("sluice %s: want %s in:\n%s", line, want, out)
		}
	}
}

func TestManPageHasEveryFlag(t *testing.T) {
	page := strings.ReplaceAll(output(t, "help", "--man"), `\-`, "-")
	for _, want := range []string{"--listen-client-urls ", "--advise", "--cacert ", "--vary ", "--retry-delay "} {
		if !strings.Contains(page, "\n.TP\n\\fB"+want) {
			t.Errorf("%s has no entry", want)
		}
	}
}

func TestEveryCommandExposesItsHelp(t *testing.T) {
	for _, c := range cli.Root(extra...).Commands() {
		for _, one := range append(c.Commands(), c) {
			page := output(t, slices.Concat([]string{"help"}, strings.Fields(one.CommandPath())[1:])...)
			own, _ := help.Flags(one.Flags())
			hasInput := len(own)+len(one.Commands())+len(one.ValidArgs) > 0 || one.Name() == "version"
			if !strings.Contains(page, "Usage:") || !hasInput {
				t.Errorf("%s:\n%s", one.CommandPath(), page)
			}
		}
	}
}
