//go:build long

package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice/tests/testkit/need"
)

func TestSafeguardsCauseNoOutageThatEtcdAvoids(t *testing.T) {
	need.Oracle(t)
	scenarios := []string{
		"volume-nearly-full/follower/ends@default",
		"sync-1200ms/all/ends@default",
		"snapshot-broken/follower/ends@default",
		"burst/follower/ends@256MiB",
		"client-slow/leader/ends@256MiB",
		"directory-copied/all/restart@kubeadm",
		"stopped/leader/ends@kubeadm",
	}
	out, err := command(t, "-program", need.Sluice(t), "-every-setting", "-pairs=0",
		"-parallel=6", "-run", strings.Join(scenarios, "|"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Log(out)
	if _, reason, skipped := strings.Cut(out, "NOT RUN: "); skipped {
		need.SkipMissing(t, errors.New(reason))
	}
	if want := fmt.Sprintf("\n%d scenarios:", len(scenarios)); !strings.Contains(out, want) {
		t.Errorf("the output lacks %q", want)
	}
}
