//go:build integration || long

package main

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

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
			case name == "cors":
				value = "https://app.example:443"
			case name == "skip":
				value = "join"
			case name == "to-time":
				value = "2030-01-01T12:00:00Z"
			case strings.HasPrefix(value, "'"): // a member's default
				value = strings.Trim(value, "'")
			case kind == "":
				value = "true"
			case kind == "DURATION" || kind == "TIME" || kind == "P99" || name == "slow-disk":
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

func TestEveryFlagOfTheLatestReleaseStillParses(t *testing.T) {
	released, current := need.LatestRelease(t), testkit.Sluice(t)
	for _, command := range []string{
		"", "tune", "status", "usage", "history", "revert", "doctor", "restore", "archive verify",
		"gateway start", "grpc-proxy start", "local", "bench", "bench stages", "bench sweep", "bench local",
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
