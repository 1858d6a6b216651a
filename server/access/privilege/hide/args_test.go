package hide

import (
	"strings"
	"testing"
)

func TestCommandLineShowsNoRuleOrToken(t *testing.T) {
	shown := strings.Join(Args([]string{
		"sluice", "--admission-shares", "prefix=private", "--tune=admission-shares=user=private",
		"-initial-cluster-token=private", "--initial-cluster-token", "private", "--name", "m1",
	}), " ")
	if strings.Contains(shown, "private") || !strings.HasSuffix(shown, "--name m1") {
		t.Error(shown)
	}
}
