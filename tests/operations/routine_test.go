//go:build integration || long

package operations

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/launch/collector"
	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

// workstation is a machine that reaches a cluster only over its client URLs.
type workstation struct {
	*process.Cluster
	t      *testing.T
	home   string
	env    []string
	client clientv3.Config
}

// newShell returns a workstation without a cluster.
func newShell(t *testing.T) *workstation {
	w := &workstation{t: t, home: t.TempDir()}
	check(t, os.Symlink(testkit.Sluice(t), w.home+"/sluice"))
	check(t, os.Symlink(need.Oracle(t).Etcdctl, w.home+"/etcdctl"))
	w.env = []string{"PATH=" + w.home + ":/usr/bin:/bin", "ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m"}
	return w
}

// newWorkstation starts three members. Their clients need a certificate or, with users, a password.
func newWorkstation(t *testing.T, users bool, flags ...string) *workstation {
	w := newShell(t)
	w.Cluster = testkit.Describe(t, testkit.Spec{Size: 3, Flags: flags})
	ca := pki.NewCA(t, "ca")
	for _, d := range w.Members {
		url := d.Client
		if !users {
			url = "https://" + need.Address(t)
			d.Extra = append(d.Extra, testkit.TLSFlags(t, "--", ca, ca.Issue(t, d.Name))...)
			d.Extra = append(d.Extra, "--client-cert-auth", "--listen-client-urls="+d.Client+","+url,
				"--advertise-client-urls="+url)
		}
		d.Extra = append(d.Extra, "--backup-dir="+filepath.Join(w.home, d.Name))
		w.client.Endpoints = append(w.client.Endpoints, url)
	}
	check(t, w.Start(bounded(t)))
	for _, d := range w.Members {
		hideSocket(t, d)
	}
	w.env = append(w.env, "ETCDCTL_ENDPOINTS="+strings.Join(w.client.Endpoints, ","))
	if users {
		w.run("etcdctl user add root:p && etcdctl user grant-role root root && etcdctl auth enable")
		w.env, w.client.Username, w.client.Password = append(w.env, "ETCDCTL_USER=root:p"), "root", "p"
	} else {
		w.client.TLS = w.useCertificate(ca)
	}
	return w
}

// hideSocket makes a member's admin socket as unreachable as it is from another machine.
func hideSocket(t *testing.T, d *process.Daemon) {
	path, err := os.Readlink(d.Dir + "/admin.sock")
	check(t, err)
	check(t, os.Remove(path))
}

func (w *workstation) useCertificate(ca *pki.Identity) *tls.Config {
	own := ca.Issue(w.t, "operator")
	for name, pem := range map[string][]byte{"CACERT": ca.CertPEM, "CERT": own.CertPEM, "KEY": own.KeyPEM} {
		check(w.t, os.WriteFile(filepath.Join(w.home, name), pem, 0o600))
		w.env = append(w.env, "ETCDCTL_"+name+"="+filepath.Join(w.home, name))
	}
	return own.TLS(ca)
}

// try runs a shell command, and returns its output with single spaces.
func (w *workstation) try(command string) (string, error) {
	shell := exec.CommandContext(bounded(w.t), "sh", "-c", command)
	shell.Dir, shell.Env = w.home, w.env
	out, err := shell.CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " "), err
}

// run is try for a command that must succeed, and print each of want.
func (w *workstation) run(command string, want ...string) string {
	w.t.Helper()
	out, err := w.try(command)
	if err != nil {
		w.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	for _, text := range want {
		if !strings.Contains(out, text) {
			w.t.Errorf("%s: the output lacks %q:\n%s", command, text, out)
		}
	}
	return out
}

// refused runs a command that must fail, and print want.
func (w *workstation) refused(command, want string) {
	w.t.Helper()
	if out, err := w.try(command); err == nil || !strings.Contains(out, want) {
		w.t.Errorf("%s: got %v, want a failure with %q:\n%s", command, err, want, out)
	}
}

// await runs a command until it prints want, whatever its exit status.
func (w *workstation) await(command, want string) {
	w.t.Helper()
	wait.Until(w.t, func(context.Context) error {
		if out, _ := w.try(command); !strings.Contains(out, want) {
			return fmt.Errorf("%s lacks %q:\n%s", command, want, out)
		}
		return nil
	})
}

// load writes and reads through all members until stop. Any failed call fails the test.
func (w *workstation) load() (stop func()) {
	w.client.Logger = zap.NewNop()
	client, err := clientv3.New(w.client)
	check(w.t, err)
	running, cancel := context.WithCancel(w.t.Context())
	var calls sync.WaitGroup
	calls.Go(func() {
		for n := 0; running.Err() == nil; n++ {
			_, err := client.Put(running, fmt.Sprint("load/", n%100), "v")
			if err == nil {
				_, err = client.Get(running, "load/0")
			}
			if err != nil && running.Err() == nil {
				w.t.Errorf("call %d has failed: %v", n, err)
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	return func() {
		cancel()
		calls.Wait()
		_ = client.Close()
	}
}

func collectorAddress(t *testing.T) (*collector.Collector, string) {
	spans, err := collector.Counting()
	check(t, err)
	t.Cleanup(spans.Stop)
	for _, flag := range spans.Flags() {
		if address, found := strings.CutPrefix(flag, "--distributed-tracing-address="); found {
			return spans, address
		}
	}
	t.Fatal("the collector has no address")
	return nil, ""
}

// routineOutput is what the commands under each heading of the page must print.
var routineOutput = map[string][]string{
	"Get debug logs":               {"m3: ok: log-level=debug", "ends by itself at"},
	"Trace requests":               {"m3: ok:", ":16686/search?service=etcd"},
	"Raise the database quota":     {"m3: ok: quota-backend-bytes=8GiB", "Saved"},
	"Change how much is kept":      {"backup-keep=48", "auto-compaction-retention=1h"},
	"Prove that a backup restores": {"m1/sluice-", "now.db restores", "Keys:"},
	"Add or remove a member":       {"added", "removed"},
	"Restart a member":             {"m2 can be stopped", "restart sluice"},
}

func TestRoutineTasksFailNoCall(t *testing.T) {
	t.Parallel()
	page := readCommands(t, "../../docs/routine.md")
	const unstarted = " $(etcdctl member list | grep unstarted | cut -d, -f1)"
	for name, users := range map[string]bool{"client certificates": false, "users": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorkstation(t, users, "--bcrypt-cost=4")
			spans, address := collectorAddress(t)
			defer w.load()()
			w.await("ls m1", "sluice-")
			// As in etcd, no member can be added until the others have been connected for five seconds.
			w.await("etcdctl member add probe --learner --peer-urls http://"+need.Address(t), "added")
			w.run("etcdctl member remove" + unstarted)
			placeholders := strings.NewReplacer("JAEGER:4317", address, "BACKUP_DIR", "m1", "systemctl", "echo",
				"MEMBER_URL", w.client.Endpoints[0], "NAME", "m4", "PEER_URL", "http://"+need.Address(t), " ID", unstarted)
			for heading, blocks := range page {
				var commands []string
				for _, b := range blocks {
					commands = append(commands, b...)
				}
				if (commands == nil) != (routineOutput[heading] == nil) {
					t.Errorf("routineOutput does not match the commands under %q", heading)
				} else if commands != nil {
					w.run(placeholders.Replace(strings.Join(commands, " && ")), routineOutput[heading]...)
				}
			}
			wait.Until(t, func(context.Context) error {
				if whole, _, _ := spans.Totals(3); whole == 0 {
					return fmt.Errorf("no trace has the spans of all members: %s", w.run("sluice tune --cluster"))
				}
				return nil
			})
			for _, d := range w.Members {
				testkit.AwaitLog(t, d, `"level":"debug"`)
			}
			w.run("sluice status --safe-to-stop m2")
			check(t, w.Members[1].Stop())
			check(t, w.Members[1].Start(bounded(t)))
			w.await("sluice tune --cluster quota-backend-bytes", "quota-backend-bytes 8GiB all")
		})
	}
}
