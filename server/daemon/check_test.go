package daemon

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/server/config"
)

// checkErrors returns the failed checks of a command line, one on each line.
func checkErrors(t *testing.T, args ...string) (failed string) {
	t.Helper()
	parsed := config.Parse(config.Input{
		Args:        slices.Concat([]string{"sluice", "--data-dir=" + t.TempDir()}, args),
		DefaultHost: func() (string, error) { return "127.0.0.1", nil },
	})
	if parsed.Config == nil {
		t.Fatalf("%q: %s %v", args, parsed.Stderr, parsed.Notices)
	}
	for _, r := range Check(parsed.Config, nil, time.Now()) {
		if r.Err != nil {
			failed += r.Subject + ": " + r.Err.Error() + "\n"
		}
	}
	return failed
}

func TestPathsAreCheckedAsTheMemberUsesThem(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	must(t, os.Mkdir("unmounted", 0o700))
	must(t, os.Symlink("nowhere", "dangling"))
	for name, text := range map[string]string{
		"malformed": "[default", "half": "[default]\naws_access_key_id = a\n", "other": "[work]\naws_access_key_id = a\n",
		"good":    "[default]\naws_access_key_id = a\naws_secret_access_key = b\n",
		"process": "[default]\ncredential_process = touch ran\n",
	} {
		must(t, os.WriteFile(name, []byte(text), 0o600))
	}
	const bucket = "--archive-url=s3://bucket --archive-credentials="
	cases := map[string]string{
		"--backup-dir=new/backups --archive-url=archive --admin-socket=run/s": "",
		"--backup-dir=dangling":                        "backup-dir: dangling is a link",
		"--archive-url=unmounted/archive":              "",
		"--listen-metrics-urls=unix://" + dir + "/a/s": "listen-metrics-urls: ",
		bucket + "missing":                             "no such file",
		bucket + "malformed":                           "is malformed",
		bucket + "half":                                "aws_secret_access_key is not",
		bucket + "other":                               "no aws_access_key_id under [default]",
		bucket + "good":                                "",
		bucket + "process":                             "",
	}
	if _, err := os.Stat("/proc/self"); err == nil {
		cases["--backup-dir=/proc/nope"] = "backup-dir: cannot write to /proc"
	}
	for args, want := range cases {
		if got := checkErrors(t, strings.Fields(args)...); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
	if entries, err := os.ReadDir("."); err != nil || len(entries) != 7 {
		t.Errorf("the checks have written files: %v %v", entries, err)
	}
}
