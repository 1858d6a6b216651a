package cli

import (
	"testing"
)

const ignoredMessage = "setting is unusable and ignored"

func TestAdminSocketInUseIsIgnoredAsVariable(t *testing.T) {
	dir, env := t.TempDir(), []string{"ETCD_ADMIN_SOCKET=socket"}
	launch(t, dir, env, "http").await("serving settings")
	second := launch(t, dir, env, "http", "--data-dir=second")
	second.await(ignoredMessage)
	second.await("serving settings")
	if out, err := command(t, dir, nil, "tune", "--data-dir=second").CombinedOutput(); err != nil {
		t.Errorf("tune: %v\n%s", err, out)
	}
}

func TestUnusableFlagOfAFeatureThatAVariableEnablesIsAnError(t *testing.T) {
	p := launch(t, t.TempDir(), []string{"ETCD_ARCHIVE_URL=archive", "ETCD_ARCHIVE_KEEP=1h"}, "http",
		"--archive-recipient=nobody")
	if code := p.status().ExitStatus(); code != 1 {
		t.Errorf("exit status %d", code)
	}
}
