//go:build integration || long

package clients

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// patroniTiming is valid in both YAML and JSON.
const patroniTiming = `"ttl": 60, "loop_wait": 1, "retry_timeout": 27`

// patroniConfig takes the node's name, the settings for etcd, the addresses of its API and of PostgreSQL, and two
// directories.
const patroniConfig = `
namespace: /
scope: patroni
name: %[1]s
etcd3: {%[2]s}
restapi: {listen: "%[3]s", connect_address: "%[3]s"}
watchdog: {mode: "off"}
bootstrap:
  dcs: {` + patroniTiming + `}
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
func startPatroni(t *testing.T, a access) patroni {
	t.Helper()
	return patroni{
		primary: startPatroniNode(t, "patroni-1", "primary", a),
		replica: startPatroniNode(t, "patroni-2", "replica", a),
	}
}

// startPatroniNode returns once the node has the role.
func startPatroniNode(t *testing.T, name, role string, a access) patroniNode {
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
	bin := needFile(t, filepath.Join(installed, "lib/postgresql/*/bin"))
	etcd := fmt.Sprintf("hosts: %q, use_proxies: %t", strings.Join(a.endpoints, ","), a.proxy != "")
	if a.password != "" {
		etcd += fmt.Sprintf(", username: %s, password: %s", appUser, a.password)
	}
	home, api := filepath.Join(dir, name), need.Address(t)
	cmd := exec.Command(python, filepath.Join(installed, "bin/patroni"))
	cmd.Dir = dir
	cmd.Env = []string{
		"PYTHONPATH=" + filepath.Join(installed, "lib/python3/dist-packages"),
		"PATRONI_CONFIGURATION=" + fmt.Sprintf(patroniConfig, name, etcd, api, need.Address(t), bin, home),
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

// request calls the node's REST API.
func (n patroniNode) request(ctx context.Context, method, path, body string) error {
	_, err := request(ctx, method, "http://"+n.api+path, body, nil)
	return err
}

func (n patroniNode) awaitRole(t *testing.T, role string) {
	t.Helper()
	patiently.Until(t, func(ctx context.Context) error {
		n.mustRun(t)
		return n.request(ctx, http.MethodGet, "/"+role, "")
	})
}

// awaitRenewal waits until the primary has renewed its lock again, and the replica is well.
func (p patroni) awaitRenewal(t *testing.T) {
	t.Helper()
	p.primary.awaitRenewal(t)
	p.replica.awaitRole(t, "replica")
}

// awaitRenewal waits until a primary has renewed its lock again. It ends the test if it has ever stepped down.
func (n patroniNode) awaitRenewal(t *testing.T) {
	t.Helper()
	const renewal = "the leader with the lock"
	before := strings.Count(n.read(t, "stderr"), renewal)
	patiently.Until(t, func(context.Context) error {
		log := n.read(t, "stderr")
		if lower := strings.ToLower(log); strings.Contains(lower, "demoting self") ||
			strings.Contains(lower, "demoted self") {
			t.Fatal("Patroni demoted its primary")
		}
		if strings.Count(log, renewal) == before {
			return fmt.Errorf("%s does not renew its lock", n.name)
		}
		return nil
	})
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

// solePatroni is a primary without replicas.
type solePatroni struct {
	patroniNode
	access access
	editor *clientv3.Client // edits the configuration, as patronictl does
}

func startSolePatroni(t *testing.T, a access) session {
	return solePatroni{startPatroniNode(t, "patroni", "primary", a), a, connect(t, a)}
}

// work edits the cluster's configuration, which Patroni sees through its watch. Patroni then swaps it by revision.
func (p solePatroni) work(t *testing.T) {
	t.Helper()
	edited, patched := rand.Text(), rand.Text()
	p.awaitRenewal(t) // it has then stored its first configuration
	p.access.must(t, func(ctx context.Context) error {
		_, err := p.editor.Put(ctx, "/patroni/config", fmt.Sprintf(`{%s, "marker": %q}`, patroniTiming, edited))
		return err
	})
	p.awaitConfig(t, edited)
	p.access.must(t, func(ctx context.Context) error {
		return p.request(ctx, http.MethodPatch, "/config", fmt.Sprintf(`{"marker": %q}`, patched))
	})
	p.awaitConfig(t, patched)
}

func (p solePatroni) awaitConfig(t *testing.T, marker string) {
	t.Helper()
	patiently.Until(t, func(ctx context.Context) error {
		config, err := request(ctx, http.MethodGet, "http://"+p.api+"/config", "", nil)
		if err == nil && !strings.Contains(string(config), marker) {
			err = fmt.Errorf("the configuration is %s, want the marker %s", config, marker)
		}
		return err
	})
}

// receiveLarge checks that Patroni has had to read the large keys, as it lists its whole prefix before it takes the
// lock.
func (p solePatroni) receiveLarge(t *testing.T, admin *clientv3.Client) {
	t.Helper()
	wantLeased(t, admin, "/patroni/leader")
	got, err := admin.Get(wait.Context(t), largePrefix("patroni"), clientv3.WithPrefix(), clientv3.WithCountOnly())
	testkit.Check(t, err)
	if got.Count != largeKeys {
		t.Fatalf("Patroni's prefix has %d large keys, want %d", got.Count, largeKeys)
	}
}

func (p solePatroni) wantHeld(t *testing.T, admin *clientv3.Client) {
	t.Helper()
	p.awaitRenewal(t)
	wantLeased(t, admin, "/patroni/leader")
}
