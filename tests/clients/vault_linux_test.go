//go:build integration || long

package clients

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

// vaultConfig takes the endpoints, a user and a password, and the addresses for Vault's API and for its peers. Without
// its cache, Vault reads every secret from the cluster.
const vaultConfig = `
storage "etcd" {
  address         = "http://%[1]s"
  username        = %[2]q
  password        = %[3]q
  path            = "/vault/"
  etcd_api        = "v3"
  ha_enabled      = "true"
  sync            = "false"
  request_timeout = "60s"
  lock_timeout    = "60s"
}
listener "tcp" {
  address         = "%[4]s"
  cluster_address = "%[5]s"
  tls_disable     = true
}
api_addr             = "http://%[4]s"
cluster_addr         = "https://%[5]s"
disable_cache        = true
disable_mlock        = true
raw_storage_endpoint = true
`

// vaultLock is the prefix of the keys with which Vault's servers queue for their lock.
const vaultLock = "/vault/core/lock/"

// vault is a Vault server that stores its data and its lock in the cluster.
type vault struct {
	*program
	access           access
	api              string
	unsealKey, token string
	lock             string // the key with which it first became active
}

// startVault returns once Vault is initialized and active.
func startVault(t *testing.T, a access) session {
	v := spawnVault(t, "vault", a)
	var secrets struct {
		Keys  []string `json:"keys"`
		Token string   `json:"root_token"`
	}
	body, err := v.request(wait.Context(t), http.MethodPut, "sys/init", `{"secret_shares": 1, "secret_threshold": 1}`)
	testkit.Check(t, err)
	testkit.Check(t, json.Unmarshal(body, &secrets))
	v.unsealKey, v.token = secrets.Keys[0], secrets.Token
	v.unseal(t)
	v.await(t, "sys/health")
	v.lock = wantLeased(t, connect(t, a), vaultLock)
	return v
}

func spawnVault(t *testing.T, name string, a access) vault {
	t.Helper()
	user := ""
	if a.password != "" {
		user = appUser
	}
	file, api := filepath.Join(t.TempDir(), "vault.hcl"), need.Address(t)
	config := fmt.Appendf(nil, vaultConfig, strings.Join(a.endpoints, ",http://"), user, a.password, api,
		need.Address(t))
	testkit.Check(t, os.WriteFile(file, config, 0o600))
	cmd := exec.Command(needCached(t, "vault/bin/vault"), "server", "-config="+file)
	// Without an address, one of Vault's libraries would start a D-Bus daemon.
	cmd.Env = []string{"HOME=" + t.TempDir(), "DBUS_SESSION_BUS_ADDRESS=disabled:"}
	v := vault{program: startProgram(t, name, cmd, nil), access: a, api: api}
	v.await(t, "sys/seal-status")
	return v
}

func (v vault) request(ctx context.Context, method, path, body string) ([]byte, error) {
	return request(ctx, method, "http://"+v.api+"/v1/"+path, body, http.Header{"X-Vault-Token": {v.token}})
}

// await waits until a page has the status 200. sys/health has it only on the active server.
func (v vault) await(t *testing.T, path string) {
	t.Helper()
	patiently.Until(t, func(ctx context.Context) error {
		v.mustRun(t)
		_, err := v.request(ctx, http.MethodGet, path, "")
		return err
	})
}

func (v vault) unseal(t *testing.T) {
	t.Helper()
	v.access.must(t, func(ctx context.Context) error {
		_, err := v.request(ctx, http.MethodPut, "sys/unseal", fmt.Sprintf(`{"key": %q}`, v.unsealKey))
		return err
	})
}

// work writes secrets and reads them back.
func (v vault) work(t *testing.T) {
	t.Helper()
	for range 4 {
		secret := rand.Text()
		v.access.must(t, func(ctx context.Context) error {
			_, err := v.request(ctx, http.MethodPut, "cubbyhole/test", fmt.Sprintf(`{"secret": %q}`, secret))
			return err
		})
		var body []byte
		v.access.must(t, func(ctx context.Context) (err error) {
			body, err = v.request(ctx, http.MethodGet, "cubbyhole/test", "")
			return err
		})
		if !strings.Contains(string(body), secret) {
			t.Fatalf("Vault has returned %s, want the secret %s", body, secret)
		}
	}
}

// largeVaultItem has a long key, because Vault lists no values.
func largeVaultItem(i int) (key, value string) { return fmt.Sprintf("%0*d", largeItemBytes, i), "v" }

func (v vault) receiveLarge(t *testing.T, _ *clientv3.Client) {
	t.Helper()
	body, err := v.request(wait.Context(t), "LIST", "sys/raw/large/", "")
	testkit.Check(t, err)
	var list struct{ Data struct{ Keys []string } }
	testkit.Check(t, json.Unmarshal(body, &list))
	if listed := len(strings.Join(list.Data.Keys, "")); listed != largeBytes {
		t.Fatalf("Vault has listed %d bytes, want %d", listed, largeBytes)
	}
}

// wantHeld also hands the lock to a second server, which waits for it by watching from a revision.
func (v vault) wantHeld(t *testing.T, admin *clientv3.Client) {
	t.Helper()
	if lock := wantLeased(t, admin, vaultLock); lock != v.lock {
		t.Fatalf("Vault's lock has changed from %s to %s", v.lock, lock)
	}
	standby := spawnVault(t, "vault-standby", v.access)
	standby.unsealKey, standby.token = v.unsealKey, v.token
	standby.unseal(t)
	patiently.Until(t, func(ctx context.Context) error {
		queue, err := admin.Get(ctx, vaultLock, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err == nil && queue.Count != 2 {
			err = fmt.Errorf("%d servers hold or await Vault's lock, want 2", queue.Count)
		}
		return err
	})
	_, err := v.request(wait.Context(t), http.MethodPut, "sys/seal", "")
	testkit.Check(t, err)
	standby.await(t, "sys/health")
	standby.work(t)
}
