package config

import (
	"strings"
	"testing"
)

func TestAnIgnoredSettingOfTheFirstStateStopsOnlyAnEmptyMember(t *testing.T) {
	const auto = "initial-cluster-state: auto\n"
	for _, row := range []struct{ file, flag, env, ignored string }{
		{file: auto + "initial-restore: [db]", ignored: "initial-restore"},
		{file: auto + "initial_restore: db", ignored: "initial-restore"},
		{file: auto + "initial-restore: db\ninitial-restore-flags: [--to-revision=2]", ignored: "initial-restore-flags"},
		{file: auto, env: "ETCD_INITIAL_ROOT_PASSWORD_FILE=f", ignored: "initial-root-password-file"},
		{file: auto, env: "ETCD_INITIAL_RESTOR=db", ignored: "initial-restore"},
		{file: "name: default", flag: "--initial-restore=db", ignored: "initial-restore"},
		{file: "name: default", env: "ETCD_INITIAL_ROOT_PASSWORD_FILE=f", ignored: "initial-root-password-file"},
		{file: "initial-restore: [db]", ignored: "initial-restore"},
		{file: "initial-cluster-state: existing", env: "ETCD_INITIAL_ROOT_PASSWORD_FILE=f"},
		{file: auto + "initial-restore: db", flag: "--initial-restore=db"},
		{file: auto + "backup-dir: [dir]"},
		{file: "initial_restore: db"},
	} {
		c := Parse(Input{
			Args: strings.Fields("sluice --config-file=f " + row.flag), Environ: strings.Fields(row.env),
			ReadFile:    func(string) ([]byte, error) { return []byte(row.file), nil },
			DefaultHost: func() (string, error) { return "127.0.0.1", nil },
		}).Config
		if err := c.PrepareRestart(); err != nil {
			t.Errorf("%+v: a member with data: %v", row, err)
		}
		err := c.Prepare()
		if (err != nil) != (row.ignored != "") || err != nil && !strings.Contains(err.Error(), row.ignored+" is ignored") {
			t.Errorf("%+v: an empty member: %v", row, err)
		}
	}
}
