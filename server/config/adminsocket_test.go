package config

import "testing"

func TestAdminSocketFromEverySource(t *testing.T) {
	file := func(string) ([]byte, error) { return []byte("admin-socket: /a/b"), nil }
	for source, in := range map[string]Input{
		"flag":     {Args: []string{"sluice", "--admin-socket=/a/b"}},
		"variable": {Args: []string{"sluice"}, Environ: []string{"ETCD_ADMIN_SOCKET=/a/b"}},
		"file":     {Args: []string{"sluice", "--config-file=f"}, ReadFile: file},
	} {
		if out := Parse(in); out.Config == nil || out.Config.Text("admin-socket") != "/a/b" {
			t.Errorf("%s: got %+v", source, out)
		}
	}
}
