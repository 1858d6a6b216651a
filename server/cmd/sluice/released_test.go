package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// execute returns a program's exit status and output.
func execute(t *testing.T, program string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"SLUICE_DEFAULT_ENDPOINT="}
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the status is -1 if it did not start
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// flagsWithValues returns every flag that a help text lists, each with a valid value.
func flagsWithValues(help string) (args []string) {
	for _, entry := range regexp.MustCompile(`(?m)^(?:  |      )(-\S+(?: \S+)*)`).FindAllStringSubmatch(help, -1) {
		for spelling := range strings.SplitSeq(entry[1], ", -") {
			name, value, _ := strings.Cut(strings.TrimLeft(spelling, "-"), " ")
			name, _, _ = strings.Cut(name, "[") // [=true|false]
			switch kind := strings.ToUpper(value); {
			case len(name) == 1 && value == "" || name == "help": // a short form, or the end of parsing
				continue
			case name == "vary" || name == "tune":
				value = "batch-apply=1"
			case name == "trace-headers":
				value = "a=b"
			case name == "to-time":
				value = "2030-01-01T12:00:00Z"
			case strings.HasPrefix(value, "'"): // a member's default
				value = strings.Trim(value, "'")
			case kind == "":
				value = "true"
			case kind == "DURATION" || kind == "TIME":
				value = "1s"
			case name == "o" || name == "write-out":
				value = "json"
			default:
				value = "1"
			}
			args = append(args, "--"+name+"="+value)
		}
	}
	return args
}

func TestEveryReleasedFlagStillParses(t *testing.T) {
	for _, released := range process.NeedReleases(t)[2:] { // they have every command
		wantFlagsOf(t, released)
	}
}

func wantFlagsOf(t *testing.T, released string) {
	current := testkit.Sluice(t)
	for _, command := range []string{
		"", "tune", "status", "usage", "history", "revert", "doctor", "restore", "archive", "gateway start",
		"grpc-proxy start", "local", "bench", "bench stages", "bench sweep", "bench local", "bench compare",
		"bench check", "bench shapes", "bench scale",
	} {
		words := strings.Fields(command)
		_, help, _ := execute(t, released, append(words, "--help")...)
		flags := flagsWithValues(help)
		if len(flags) < 2 {
			t.Errorf("sluice %s: found only %q in:\n%s", command, flags, help)
		}
		// --help comes last, so the command parses the flags before it and then does nothing.
		for _, program := range []string{released, current} {
			if code, _, stderr := execute(t, program, slices.Concat(words, flags, []string{"--help"})...); code != 0 {
				t.Errorf("%s %s: exit status %d: %.300s", program, command, code, stderr)
			}
		}
	}
}

func TestReleasedCommandLinesDoWhatTheyDid(t *testing.T) {
	released, current := process.NeedLatestRelease(t), testkit.Sluice(t)
	d := testkit.StartMember(t)
	client := testkit.Connect(t, d)
	for _, op := range []clientv3.Op{
		clientv3.OpPut("/a/1", "one"), clientv3.OpPut("/a/b/2", "two"), clientv3.OpPut("/c", "3"), clientv3.OpDelete("/a/1"),
	} {
		_, err := client.Do(t.Context(), op)
		testkit.Check(t, err)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	_, err := d.Etcdctl(t.Context(), "", "snapshot", "save", backup)
	testkit.Check(t, err)
	names := strings.NewReplacer("URL", d.Client, "DIR", d.Dir, "FILE", backup)

	// The expression selects what must be equal. Later releases may print more.
	same := func(line, expression string) {
		t.Helper()
		var results []string
		for _, program := range []string{current, released} { // a change must not be left to the release
			code, stdout, stderr := execute(t, program, strings.Fields(names.Replace(line))...)
			found := regexp.MustCompile(expression).FindAllString(stdout, -1)
			if len(found) == 0 {
				t.Errorf("%s %s prints no %s:\n%s%s", program, line, expression, stdout, stderr)
			}
			if strings.HasPrefix(line, "status") { // a busy machine can cause a finding
				code = 0
			}
			results = append(results, fmt.Sprintf("exit status %d, %q", code, found))
		}
		if results[0] != results[1] {
			t.Errorf("sluice %s\nreleased: %s\n current: %s", line, results[1], results[0])
		}
	}
	const prefixes, changes = `"(prefix|keys)": .*`, `"(key|action|outcome)":"[^"]*"`
	same("status --endpoints URL,URL --timeout 1m -o json", `"self": .*`)
	same("status --data-dir DIR --timeout 1m -o json", `"self": .*`)
	same("tune --data-dir DIR --timeout 1m -o json mailbox-watch=7", `(?m)^ {4}"value": "7"`)
	same("tune --endpoint URL --timeout 1m -o json --cluster --save mailbox-watch=8", `(?m)^ {8}"value": "8"`)
	same("tune -endpoint=URL --timeout 1m --advise", `Advice`)
	same("usage --endpoint URL --timeout 1m -o json --prefix /a/ --depth 3 --limit 2", prefixes)
	same("usage FILE -o json --depth 1", prefixes)
	same("history /a/1 --endpoint URL --timeout 1m", `(create|delete) .*`)
	same("history --prefix /a/ --from-revision 3 --data-dir DIR --timeout 1m -o json", `"key":"[^"]*"`)
	same("revert --prefix /a/ --to-revision 2 --endpoint URL --timeout 1m -o json", changes)
	same("revert --prefix /a/ --from FILE --to-revision 3 --unchanged-since 4 --endpoint URL --timeout 1m -o json",
		`"changes":.*`)
	same("restore FILE --data-dir new --name m --bump-revision 100", `revision is now \d+`)
	testkit.Check(t, d.Stop())
	same("doctor --data-dir DIR --wal-dir DIR/member/wal", `The directory .*`)
}
