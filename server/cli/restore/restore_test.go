package restore

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"sluice/runtime/restore"
	"sluice/server/cli/cmdline"
)

const exitFailed, exitUsage = 1, 2

func parse(args []string) (restore.Config, error) {
	var o options
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	o.addFlags(f)
	err := cmp.Or(f.Parse(args), o.resolve(f))
	return o.Config, err
}

func TestFlagsAndTheirDefaults(t *testing.T) {
	const local = "default=http://localhost:2380 [http://localhost:2380]"
	for args, want := range map[string]string{
		"f":                                      "default.etcd " + local + " clock",
		"--data-dir d f --bump-revision 7":       "d " + local + " 7",
		"f --bump-revision=7 --mark-compacted":   "default.etcd " + local + " 7",
		"f --bump-revision=0":                    "default.etcd " + local + " 0",
		"f --mark-compacted=false":               "default.etcd " + local + " 0",
		"f -w json --timeout=1s --wal-dir=w":     "default.etcd " + local + " clock",
		"f --initial-memory-map-size=1073741824": "default.etcd " + local + " clock",

		"f --name=a --initial-advertise-peer-urls=http://a:1": "a.etcd a=http://a:1 [http://a:1] clock",
		"f --name=a --initial-cluster=a=http://[10.0.0.1]:1 --initial-advertise-peer-urls=http://[10.0.0.1]:1": "a.etcd " +
			"a=http://10.0.0.1:1 [http://10.0.0.1:1] clock",
		"f --name=b --initial-cluster=b=http://b:1,a=http://a:1": "b.etcd a=http://a:1,b=http://b:1 " +
			"[http://b:1] clock",
	} {
		c, err := parse(strings.Fields(args))
		bump := fmt.Sprint(c.RevisionBump)
		if c.BumpByClock {
			bump = "clock"
		}
		got := fmt.Sprintf("%s %s %s %s", c.DataDir, c.InitialCluster, c.AdvertisePeerURLs, bump)
		if err != nil || c.File != "f" || got != want {
			t.Errorf("%s: got %q, %v; want %q", args, got, err, want)
		}
	}
}

func TestExitCodesAndMessages(t *testing.T) {
	t.Chdir(t.TempDir())
	for args, want := range map[string]struct {
		code int
		text string
	}{
		"--help":                               {0, "--bump-revision"},
		"":                                     {exitUsage, "expected one backup file"},
		"f g":                                  {exitUsage, "expected one backup file"},
		"f --unknown":                          {exitUsage, "unknown flag"},
		"f --data-dir=":                        {exitUsage, "--data-dir is empty"},
		"f --bump-revision=-1":                 {exitUsage, "--bump-revision"},
		"f --bump-revision=0 --mark-compacted": {exitUsage, "conflicts"},
		"f --bump-revision=1 --mark-compacted=false": {exitUsage, "conflicts"},
		"f --initial-cluster=a=http://a:1":           {exitUsage, `no member "default"`},
		"f --initial-cluster=default=nonsense":       {exitUsage, "--initial-cluster: "},
		"f --initial-advertise-peer-urls=http://a":   {exitUsage, "--initial-advertise-peer-urls: "},
		"missing.db": {exitFailed, "missing.db: no such file"},
		".":          {exitFailed, "holds no archive"},
		"/dev/null":  {exitFailed, "not a regular file"},
	} {
		var out strings.Builder
		code, _ := cmdline.Run(t.Context(), Command(), strings.Fields(args), nil, &out, &out)
		if code != want.code || !strings.Contains(out.String(), want.text) {
			t.Errorf("%q: exit code %d with %q, want %d with %q", args, code, &out, want.code, want.text)
		}
	}
	if left, _ := filepath.Glob("*"); len(left) > 0 {
		t.Errorf("created %q", left)
	}
}

func TestProgressPrintsEachStepAndOneLinePerSecond(t *testing.T) {
	var out strings.Builder
	var now time.Time
	p := progress{out: &out, now: func() time.Time { return now }}
	for done := range int64(11) {
		p.report("Copying", done, 10)
		now = now.Add(250 * time.Millisecond)
	}
	p.report("Writing", 0, 0)
	if want := "Copying: 0%\nCopying: 40%\nCopying: 80%\nCopying: 100%\nWriting\n"; out.String() != want {
		t.Errorf("printed %q, want %q", &out, want)
	}
}
