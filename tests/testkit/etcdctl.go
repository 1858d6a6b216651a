package testkit

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"sluice/bench/process"
	"sluice/bench/programs"
)

// Etcdctl runs the stock command-line client against a member and returns what it printed.
func Etcdctl(ctx context.Context, d *process.Daemon, args ...string) (string, error) {
	tools, err := programs.Oracle()
	if err != nil {
		return "", err
	}
	endpoint := "--endpoints=" + strings.TrimPrefix(d.Client, "http://")
	out, err := exec.CommandContext(ctx, tools.Etcdctl, append([]string{endpoint}, args...)...).CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("etcdctl %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), nil
}
