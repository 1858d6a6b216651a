package clients

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"sluice/bench/process"
	"sluice/internal/testkit"
)

// patroniConfig takes the node's name, the endpoints, the addresses of its API and of PostgreSQL, and two directories.
const patroniConfig = `
scope: test
name: %[1]s
etcd3: {hosts: "%[2]s"}
restapi: {listen: "%[3]s", connect_address: "%[3]s"}
watchdog: {mode: "off"}
bootstrap:
  dcs: {ttl: 60, loop_wait: 1, retry_timeout: 27}
  initdb: [no-sync, {auth: trust}]
postgresql:
  listen: "%[4]s"
  connect_address: "%[4]s"
  bin_dir: "%[5]s"
  data_dir: "%[6]s/data"
  pgpass: "%[6]s/pgpass"
  authentication:
    superuser: {username: postgres, password: secret}
    replication: {username: replicator, password: secret}
  basebackup: [no-sync, {checkpoint: fast}]
  parameters: {unix_socket_directories: "", fsync: "off", shared_buffers: 8MB, jit: "off"}
`

// patroniNode is one Patroni with its PostgreSQL server.
type patroniNode struct {
	*program
	api string
}

// patroni is a cluster of two nodes, in the roles that they had at the start.
type patroni struct{ primary, replica patroniNode }

// startPatroni returns once the replica follows the primary.
func startPatroni(t *testing.T, endpoints string) patroni {
	t.Helper()
	dir := testkit.ShortDir(t)
	installed := needCached(t, "patroni/usr")
	var user *syscall.Credential
	if os.Getuid() == 0 { // PostgreSQL refuses to run as root, and other users may be unable to read root's cache
		const nobody = 65534
		user = &syscall.Credential{Uid: nobody, Gid: nobody}
		testkit.Check(t, os.Chown(dir, nobody, nobody))
		if out, err := exec.Command("cp", "-a", installed, dir).CombinedOutput(); err != nil {
			t.Fatalf("cp: %v\n%s", err, out)
		}
		installed = filepath.Join(dir, "usr")
	}
	bin := need(t, filepath.Join(installed, "lib/postgresql/*/bin"))
	start := func(name, role string) patroniNode {
		home, api := filepath.Join(dir, name), process.NeedAddress(t)
		cmd := exec.Command(python, filepath.Join(installed, "bin/patroni"))
		cmd.Dir = dir
		cmd.Env = []string{
			"PYTHONPATH=" + filepath.Join(installed, "lib/python3/dist-packages"),
			"PATRONI_CONFIGURATION=" + fmt.Sprintf(patroniConfig, name, endpoints, api, process.NeedAddress(t), bin, home),
		}
		t.Cleanup(func() { // fails if Patroni has stopped its server, as it should
			stop := exec.Command(filepath.Join(bin, "pg_ctl"), "stop", "--mode=immediate", "--pgdata="+home+"/data")
			stop.Dir, stop.SysProcAttr = dir, &syscall.SysProcAttr{Credential: user}
			_ = stop.Run()
		})
		node := patroniNode{startProgram(t, name, cmd, user), api}
		node.awaitRole(t, role)
		return node
	}
	return patroni{primary: start("patroni-1", "primary"), replica: start("patroni-2", "replica")}
}

// request calls the node's REST API, and returns an error unless it responds with 200.
func (n patroniNode) request(ctx context.Context, method, path, body string) error {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+n.api+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s of %s: %s: %s", path, n.name, response.Status, text)
	}
	return err
}

func (n patroniNode) awaitRole(t *testing.T, role string) {
	t.Helper()
	patiently.Until(t, func(ctx context.Context) error {
		n.mustRun(t)
		return n.request(ctx, http.MethodGet, "/"+role, "")
	})
}

// awaitRenewal waits until the primary has renewed its lock again. It ends the test if the primary has ever stepped
// down.
func (p patroni) awaitRenewal(t *testing.T) {
	t.Helper()
	const renewal = "the leader with the lock"
	before := strings.Count(p.primary.read(t, "stderr"), renewal)
	patiently.Until(t, func(context.Context) error {
		log := p.primary.read(t, "stderr")
		if lower := strings.ToLower(log); strings.Contains(lower, "demoting self") ||
			strings.Contains(lower, "demoted self") {
			t.Fatal("Patroni demoted its primary")
		}
		if strings.Count(log, renewal) == before {
			return fmt.Errorf("%s does not renew its lock", p.primary.name)
		}
		return nil
	})
	p.replica.awaitRole(t, "replica")
}

// switchOver asks Patroni to exchange the roles, and waits until it has.
func (p patroni) switchOver(t *testing.T) {
	t.Helper()
	body := fmt.Sprintf(`{"leader": %q, "candidate": %q}`, p.primary.name, p.replica.name)
	patiently.Until(t, func(ctx context.Context) error {
		// Patroni stops waiting for the result after a few seconds, so its response is not conclusive.
		if p.replica.request(ctx, http.MethodGet, "/primary", "") == nil {
			return nil
		}
		return p.primary.request(ctx, http.MethodPost, "/switchover", body)
	})
	p.replica.awaitRole(t, "primary")
	p.primary.awaitRole(t, "replica")
}
