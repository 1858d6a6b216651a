//go:build integration || long

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// etcdUnit starts a member as Debian's etcd.service does, with the drop-in that systemd has loaded.
func (c *supervised) etcdUnit(root string) unit {
	u := unit{program: need.Oracle(c.t).Etcd}
	own, variables := read(c.t, root+"/etc/default/etcd"), ""
	dropIn, _ := os.ReadFile(root + "/var/loaded.conf") // there may be none
	for line := range strings.Lines(string(dropIn)) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "Environment":
			variables += strings.ReplaceAll(value, " ", "\n") + "\n"
		case "UnsetEnvironment":
			own = regexp.MustCompile(`(?m)^`+value+`=.*`).ReplaceAll(own, nil)
		case "ExecStartPre":
			must(c.t, exec.Command("sh", "-c", strings.TrimLeft(value, "-+")).Run())
		case "ExecStart":
			if flags, found := strings.CutPrefix(value, "/usr/bin/sluice $DAEMON_ARGS"); found {
				u.program, u.flags = testkit.Sluice(c.t), flags
			}
		case "[Service]":
		default:
			c.t.Fatalf("the stand-in for systemd does not know %q", line)
		}
	}
	u.settings = variables + string(own) // the unit's EnvironmentFile overrides Environment
	return u
}

func startEtcdServices(t *testing.T) *supervised {
	needTools(t, "bash", "curl")
	c := &supervised{site: newSite(t)}
	c.unit = c.etcdUnit
	c.replaced = append(c.replaced, "-o etcd", fmt.Sprint("-o ", os.Getuid()),
		"--duration 5m", "--duration 2s", "--speed max", "--speed max --duration 1s --latency 300ms")
	bin, _, _ := strings.Cut(c.path, ":")
	must(t, os.Symlink(need.Oracle(t).Etcd, filepath.Join(bin, "etcd")))
	for i := range c.members {
		c.roots[i] = t.TempDir()
		write(t, c.roots[i]+"/etc/default/etcd", c.local(c.roots[i], fmt.Sprintf(`ETCD_NAME=m%[1]d
ETCD_DATA_DIR=/var/lib/etcd/default
ETCD_INITIAL_CLUSTER=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380
ETCD_INITIAL_CLUSTER_STATE=new
ETCD_LISTEN_PEER_URLS=http://10.0.0.%[1]d:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.%[1]d:2380
ETCD_LISTEN_CLIENT_URLS=http://10.0.0.%[1]d:2379
ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.%[1]d:2379
ETCD_LISTEN_METRICS_URLS=http://10.0.0.%[1]d:2381
`, i+1)))
		must(t, os.MkdirAll(c.roots[i]+"/var/log", 0o700))
		c.start(i)
	}
	for i := range c.members {
		c.awaitReady(i)
	}
	return c
}

func TestMigrationPageLeadsFromEtcdToSluiceAndBack(t *testing.T) {
	t.Parallel()
	c := startEtcdServices(t)
	step := func(heading string, count int) []string { return commandsUnder(t, "migrating.md", heading, count) }
	look := step("1. Look", 1)[0]
	endpoints := exportLine.FindString(look)
	onAll := func(commands string) {
		for i := range c.members {
			c.on(i, commands+"until etcdctl put /app/$NAME x; do sleep 1; done")
		}
	}
	onAll("")
	wantText(t, "the first look", c.run(c.home, look), "on m1, m2 and m3", "OK: ", "/app/")

	const traffic = "while etcdctl put /app/busy x >/dev/null; do sleep 0.1; done 2>/dev/null & trap 'kill $!' EXIT\n"
	replay := c.run(c.home, endpoints+traffic+step("2. Record and replay", 1)[0])
	wantText(t, "the replay", oneLine(replay), "this traffic can grow", " on sluice-", " on etcd 3.7.4")

	switching := step("3. Switch", 2)
	onAll(switching[0] + switching[1])
	for i, root := range c.roots {
		c.awaitPage(i, "/metrics", "\nsluice_build_info")
		c.await(root, "ls /var/backups/etcd/*.db")
	}
	// On a busy machine, a warning about a slow disk changes the status's exit code.
	compare := strings.TrimSpace(step("4. Check", 1)[0])
	c.await(c.home, endpoints+"{ "+compare+" || true; } >status; cat status; grep 'history agree' status\n"+
		"grep -c 'ago *auto-defrag auto-join auto-repair backups' status | grep -x 3")

	onAll(step("5. Roll back", 1)[0])
	wantText(t, "the last look", oneLine(c.await(c.home, endpoints+compare)), "only etcd's API", "on m1, m2 and m3")
	c.run(c.home, endpoints+"etcdctl get /app/m3 -w fields | grep '\"Version\" : [3-9]'") // one put in each round
}
