package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestKubernetesSizesAndDaysAreAccepted(t *testing.T) {
	out := parse(t, []string{"ETCD_MEMORY_LIMIT=512Mi"}, "--flight-bytes=1.5Ki", "--scrub-interval=1d12h",
		"--auto-compaction-retention=7d")
	c := out.Config
	if c == nil {
		t.Fatalf("%+v", out)
	}
	if err := c.Prepare(); err != nil || c.Number("memory-limit") != 512<<20 || c.Number("flight-bytes") != 1536 ||
		c.Number("scrub-interval") != int64(36*time.Hour) || c.AutoCompactionRetention != 168*time.Hour {
		t.Errorf("%v: %+v", err, c)
	}
	for _, days := range []string{"d", "-1d", "1.5d", "1d1d", "1d-1h", "1h1d", "99999999d"} {
		if parse(t, nil, "--scrub-interval="+days).Config != nil {
			t.Errorf("%s is accepted", days)
		}
	}
}

func TestMistakesGetAHint(t *testing.T) {
	for _, c := range []struct{ arg, env, want string }{
		{arg: "--memory-limit=8G", want: "write 8GiB"},
		{env: "ETCD_MEMORY_LIMIT=512mb", want: "write 512MiB"},
		{env: "ETCD_NAME=m1 # first", want: "a comment is part of the value"},
		{arg: "--auto-compaction-mode=PERIODIC", want: "must be periodic or revision"},
		{arg: "--initial-cluster-state=NEW", want: "must be new or existing"},
		{env: "ETCD_LEARNER_ROLE=spare", want: "must be voter or standby or replica"},
	} {
		out := parse(t, []string{c.env}, strings.Fields(c.arg)...)
		text := out.Stderr + fmt.Sprint(out.Notices)
		if out.Config != nil {
			text += fmt.Sprint(out.Config.Ignored)
		}
		if !strings.Contains(text, c.want) {
			t.Errorf("%+v: got %s", c, text)
		}
	}
	if text := fmt.Sprint(parse(t, nil, "--heartbeat-interval=0", "--metrics=x").Notices); strings.Contains(text, "hint") {
		t.Errorf("an unrelated error has a hint: %s", text)
	}
}
