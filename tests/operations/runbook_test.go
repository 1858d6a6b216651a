//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

const (
	runbooksPage      = "../../docs/runbooks.md"
	endpointsVariable = "ETCDCTL_ENDPOINTS"
)

var (
	placeholder = regexp.MustCompile(`\b[A-Z][A-Z0-9_]+\b`)
	// harmless finds the error that a command's comment tells the operator to ignore.
	harmless = regexp.MustCompile(`go on after "(.*)"`)
	// printed finds the values that the page tells the operator to take from a command's output.
	printed = map[string]*regexp.Regexp{
		"ID":              regexp.MustCompile(`Member +([0-9a-f]+) added`),
		"INITIAL_CLUSTER": regexp.MustCompile(`ETCD_INITIAL_CLUSTER="(.*)"`),
		"REVISION":        regexp.MustCompile(`"revision":(\d+)`),
	}
)

// block is the commands of one code block.
type block []string

func readRunbooks(t *testing.T) map[string][]block { return readCommands(t, runbooksPage) }

// readCommands returns a page's indented command blocks for every heading.
func readCommands(t *testing.T, page string) map[string][]block {
	text, err := os.ReadFile(page)
	check(t, err)
	sections, heading := map[string][]block{}, ""
	inBlock, continued := false, false
	for line := range strings.SplitSeq(string(text), "\n") {
		command, indented := strings.CutPrefix(line, "    ")
		switch {
		case page == runbooksPage && strings.HasPrefix(strings.TrimSpace(line), "```"), strings.HasPrefix(line, "\t"):
			t.Fatalf("indent the commands in %q by four spaces", heading)
		case strings.HasPrefix(line, "#"):
			heading = strings.TrimLeft(line, "# ")
			if _, repeated := sections[heading]; repeated {
				t.Fatalf("the heading %q is repeated", heading)
			}
			sections[heading] = nil
		case indented && !inBlock:
			sections[heading] = append(sections[heading], block{command})
		case indented:
			last := &sections[heading][len(sections[heading])-1]
			if continued {
				(*last)[len(*last)-1] += "\n" + command
			} else {
				*last = append(*last, command)
			}
		}
		inBlock, continued = indented, strings.HasSuffix(line, `\`)
	}
	return sections
}

// words are the values of placeholders.
type words map[string]string

// operator follows one runbook in a shell.
type operator struct {
	t        *testing.T
	page     map[string][]block
	heading  string
	executed map[int]bool // the blocks under heading
	home     string       // the working directory, which also holds the programs

	healthy  []*process.Daemon // etcdctl's endpoints
	exitCode int               // that commands must have
}

func newOperator(t *testing.T, page map[string][]block, heading string) *operator {
	o := &operator{t: t, page: page, heading: heading, executed: map[int]bool{}, home: t.TempDir()}
	check(t, os.Symlink(testkit.Sluice(t), filepath.Join(o.home, "sluice")))
	check(t, os.Symlink(need.Oracle(t).Etcdctl, filepath.Join(o.home, "etcdctl")))
	return o
}

// run executes the nth block of the runbook on d's machine, and returns its output.
func (o *operator) run(n int, d *process.Daemon, given words) string {
	o.t.Helper()
	return o.follow(o.heading, n, d, given)
}

// follow is run for any runbook.
func (o *operator) follow(heading string, n int, d *process.Daemon, given words) (output string) {
	o.t.Helper()
	if n >= len(o.page[heading]) {
		o.t.Fatalf("%q has no block %d", heading, n)
	}
	values := words{
		"DIR": d.Dir, "WAL_DIR": walDirOf(d), "NAME": d.Name, "URL": d.Peer, "CLIENT_URL": d.Client, "FLAGS": `"$@"`,
	}
	maps.Copy(values, given)
	for _, line := range o.page[heading][n] {
		command, comment, _ := strings.Cut(line, " # ")
		if strings.Contains(comment, "only with --wal-dir") && !slices.Contains(d.Extra, "--wal-dir") {
			continue
		}
		starts := strings.HasPrefix(command, "sluice FLAGS")
		command = placeholder.ReplaceAllStringFunc(command, func(word string) string {
			if word == endpointsVariable {
				return word
			}
			if values[word] == "" {
				o.t.Fatalf("%s: the operator does not know %s", line, word)
			}
			return values[word]
		})
		if starts {
			o.start(d, command)
			continue
		}
		out := o.execute(command, comment)
		for word, pattern := range printed {
			if match := pattern.FindStringSubmatch(out); match != nil {
				values[word] = match[1]
			}
		}
		output += out
	}
	if heading == o.heading {
		o.executed[n] = true
	}
	return output
}

func walDirOf(d *process.Daemon) string {
	if i := slices.Index(d.Extra, "--wal-dir"); i >= 0 {
		return d.Extra[i+1]
	}
	return filepath.Join(d.Dir, "member", "wal")
}

func (o *operator) path() string { return "PATH=" + o.home + ":" + os.Getenv("PATH") }

// start runs a member's command line in the background. The shell gets the member's usual flags as its arguments.
func (o *operator) start(d *process.Daemon, command string) {
	o.t.Helper()
	d.Under = []string{"env", o.path(), "sh", "-c", "exec " + command}
	check(o.t, d.Spawn())
	d.Under = nil
}

// execute runs a command. It repeats it or ignores its failure only where the page says so.
func (o *operator) execute(command, comment string) string {
	o.t.Helper()
	if len(o.healthy) == 0 {
		o.t.Fatal("the scenario has named no healthy member") // etcdctl would use its default endpoint
	}
	retry, ignored := strings.Contains(comment, "retry"), harmless.FindStringSubmatch(comment)
	env := append(os.Environ(), o.path(), "ETCDCTL_DIAL_TIMEOUT=30s", "ETCDCTL_COMMAND_TIMEOUT=30s")
	env = append(env, endpointsVariable+"="+strings.Join((&process.Cluster{Members: o.healthy}).Endpoints(), ","))
	for ctx := bounded(o.t); ; time.Sleep(500 * time.Millisecond) {
		shell := exec.CommandContext(ctx, "sh", "-c", command)
		shell.Dir, shell.Env = o.home, env
		out, err := shell.CombinedOutput()
		if shell.ProcessState.ExitCode() == o.exitCode || ignored != nil && strings.Contains(string(out), ignored[1]) {
			return string(out)
		}
		if ctx.Err() != nil || !retry && !strings.Contains(string(out), "unhealthy cluster") {
			o.t.Fatalf("%s: %v, want exit code %d\n%s", command, err, o.exitCode, out)
		}
	}
}

func (o *operator) want(output string, parts ...string) {
	o.t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			o.t.Fatalf("no %q in:\n%s", part, output)
		}
	}
}

// memberID returns the ID of a running member as etcdctl takes it.
func (o *operator) memberID(d *process.Daemon) (id string) {
	o.t.Helper()
	eventually(o.t, func(ctx context.Context) error {
		status, err := d.Status(ctx)
		if err == nil {
			id = fmt.Sprintf("%x", status.Header.MemberId)
		}
		return err
	})
	return id
}

func TestEveryRunbookHasAScenario(t *testing.T) {
	page := readRunbooks(t)
	known := slices.AppendSeq(slices.Clone(runbooksWithoutCommands), maps.Keys(runbookScenarios))
	slices.Sort(known)
	if headings := slices.Sorted(maps.Keys(page)); !slices.Equal(known, headings) {
		t.Errorf("the tests know the runbooks %q, but the page has %q", known, headings)
	}
	for _, heading := range runbooksWithoutCommands {
		if len(page[heading]) > 0 {
			t.Errorf("no scenario executes %q", page[heading])
		}
	}
}

// A line added to a block is executed with it. A new placeholder needs a value in follow, printed or the scenario. A
// new block needs a call of run.
func TestRunbooksWorkAsPrinted(t *testing.T) {
	t.Parallel()
	followRunbooks(t, readRunbooks(t))
}

func followRunbooks(t *testing.T, page map[string][]block) {
	for heading, blocks := range page {
		scenario := runbookScenarios[heading]
		if scenario == nil {
			if len(blocks) > 0 {
				t.Errorf("no scenario executes %q", blocks)
			}
			continue
		}
		if !longtest.Includes(heading, "Go back to volume snapshots") {
			continue
		}
		t.Run(heading, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, page, heading)
			scenario(t, o)
			for n, commands := range page[heading] {
				if !o.executed[n] {
					t.Errorf("no scenario executes %q", commands)
				}
			}
		})
	}
}
