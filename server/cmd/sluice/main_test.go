package main

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"sluice/server/cli"
)

var rewrite = flag.Bool("rewrite", false, "update docs/commands.md")

func TestCommandReferenceIsCurrent(t *testing.T) {
	const page, wordsMax = "../../../docs/commands.md", 1800
	want := reference(cli.Describe(extra...))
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

func TestCompletions(t *testing.T) {
	program := cli.Describe(extra...)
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
		var out strings.Builder
		if err := program.Complete(&out, strings.Split(line, " ")); err != nil ||
			!slices.Contains(strings.Fields(out.String()), want) {
			t.Errorf("sluice %s: %v, want %s in:\n%s", line, err, want, &out)
		}
	}
}

func TestManPageHasEveryFlag(t *testing.T) {
	program := cli.Describe(extra...)
	page := strings.ReplaceAll(program.Man("1.0"), `\-`, "-")
	for _, want := range []string{"--listen-client-urls ", "--advise", "--cacert ", "--vary ", "--retry-delay "} {
		if !strings.Contains(page, "\n.TP\n\\fB"+want) {
			t.Errorf("%s has no entry", want)
		}
	}
}

func TestEveryCommandExposesItsHelp(t *testing.T) {
	for _, c := range cli.Describe(extra...).Commands {
		for _, one := range append(c.Commands, c) {
			if !strings.Contains(one.Text, "Usage:") || len(one.Flags)+len(one.Commands)+len(one.Words) == 0 {
				t.Errorf("%s: %+v", c.Name, one)
			}
		}
	}
}
