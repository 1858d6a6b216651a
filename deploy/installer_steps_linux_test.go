//go:build long

package deploy

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/server/config"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

// followInstallers performs the steps of every installer with a built release, on loopback.
func followInstallers(t *testing.T, release standIn) {
	pki, ca := t.TempDir(), pki.NewCA(t, "ca")
	own := ca.Issue(t, "member")
	for name, text := range map[string][]byte{"ca": ca.CertPEM, "cert": own.CertPEM, "key": own.KeyPEM} {
		write(t, filepath.Join(pki, name), string(text))
	}
	writeTokenKeys(t, pki)
	for _, in := range installers {
		t.Run(in.name, func(t *testing.T) {
			t.Parallel()
			(&installation{installer: in, t: t, bin: in.install(t, release), pki: pki}).follow()
		})
	}
}

// installation is a cluster that is set up as its installer would do it.
type installation struct {
	installer
	t        *testing.T
	bin, pki string
}

func (in *installation) follow() {
	t := in.t
	wantText(t, "the version", run(t, in.bin, nil, "./etcd", "--version"),
		"etcd Version: "+config.Version+"\n", "Git SHA: sluice-")
	first := in.newNode("m1")
	first.start()
	if in.auth {
		first.etcdctl("user", "add", "root", "--no-password")
		first.etcdctl("user", "add", "member", "--no-password") // the certificate's common name
		first.etcdctl("user", "grant-role", "member", "root")
		first.etcdctl("auth", "enable")
	}
	first.etcdctl("put", "key", "backed up")
	backup := filepath.Join(t.TempDir(), "snapshot.db")
	first.etcdctl("snapshot", "save", backup)
	first.etcdctl("put", "key", "latest")

	first.cutPower()
	first.takeOwnership()
	first.start()
	first.wantValue("latest")

	must(t, first.daemon.Stop())
	must(t, os.RemoveAll(first.variables["DATA"]))
	run(t, in.bin, nil, "./etcdutl", "snapshot", "status", backup)
	run(t, in.bin, nil, "./etcdutl", append([]string{"snapshot", "restore", backup}, first.words(
		"--name=$NAME --data-dir=$DATA --initial-cluster=$CLUSTER --initial-advertise-peer-urls=$PEER")...)...)
	first.start()
	first.wantValue("backed up")

	if !in.noJoin {
		in.join(first, in.newNode("m2")).wantValue("backed up")
	}
}

// join adds a node to the cluster of first, and returns it once it is a healthy voter.
func (in *installation) join(first, added *node) *node {
	out := first.etcdctl(added.words(fmt.Sprint("member add $NAME --peer-urls=$PEER --learner=", in.learner))...)
	added.variables["CLUSTER"] += "," + first.variables["CLUSTER"]
	added.variables["STATE"] = "existing"
	if in.oneClientURL {
		added.variables["ADVERTISED"] = first.variables["ADVERTISED"]
	}
	added.spawn()
	if in.learner {
		first.await("member", "promote", strings.Fields(out)[1]) // Member ID added ...
	}
	added.awaitHealth()
	wantText(in.t, "the cluster's health", first.await("endpoint", "health", "--cluster"),
		first.variables["ADVERTISED"]+" is healthy", added.variables["ADVERTISED"]+" is healthy")
	return added
}

// node is one member of an installation.
type node struct {
	*installation
	variables map[string]string // for the installer's templates
	run       string            // the member's /run
	daemon    *process.Daemon
}

func (in *installation) newNode(name string) *node {
	scheme := "https://"
	if in.plaintext {
		scheme = "http://"
	}
	address := func() string { return need.Address(in.t) }
	client, peer := scheme+address(), scheme+address()
	return &node{installation: in, run: testkit.ShortDir(in.t), variables: map[string]string{
		"NAME": name, "DATA": filepath.Join(in.t.TempDir(), "etcd"), "PKI": in.pki,
		"CLIENT": client, "HTTP": scheme + address(), "METRICS": "http://" + address(), "PEER": peer,
		"CLUSTER": name + "=" + peer, "STATE": "new", "ADVERTISED": client,
	}}
}

func (n *node) expand(template string) string {
	return os.Expand(template, func(name string) string { return n.variables[name] })
}

func (n *node) words(template string) []string {
	words := strings.Fields(template)
	for i, word := range words {
		words[i] = n.expand(word)
	}
	return words
}

func (n *node) spawn() {
	must(n.t, os.MkdirAll(n.variables["DATA"], 0o700))
	if n.file != "" {
		write(n.t, n.expand("$DATA/config"), n.expand(n.file))
	}
	flags := n.flags
	if n.bareRestart && n.daemon != nil {
		flags = strings.Replace(flags, "--initial-cluster=$CLUSTER", "", 1)
	}
	d := process.Command(filepath.Join(n.bin, "etcd"), append([]string{}, n.words(flags)...), "")
	d.Env = append(n.words(n.environment), "RUNTIME_DIRECTORY="+n.run)
	must(n.t, d.Spawn())
	n.t.Cleanup(d.Kill)
	n.daemon = d
}

func (n *node) start() {
	n.spawn()
	n.awaitHealth()
}

func (n *node) awaitHealth() {
	_, address, _ := strings.Cut(n.variables["CLIENT"], "://")
	eventually(n.t, func() bool { // etcdctl would back off for a second after a refused connection
		conn, err := new(net.Dialer).DialContext(n.t.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	}, n.daemon.Log)
	n.await("endpoint", "health")
	for _, url := range n.probes {
		eventually(n.t, func() bool {
			body := get(n.expand(url))
			return body == "ok\n" || strings.Contains(body, `"health":"true"`)
		}, n.daemon.Log)
	}
}

// cutPower kills the member and empties its /run, which is also how that directory looks from outside a pod.
func (n *node) cutPower() {
	must(n.t, n.daemon.Signal(os.Kill))
	<-n.daemon.Exited()
	must(n.t, os.RemoveAll(onlyMatch(n.t, n.run, "*")))
}

// takeOwnership does what RKE2 and k0s do before each start. os.Chown follows links.
func (n *node) takeOwnership() {
	must(n.t, filepath.WalkDir(n.variables["DATA"], func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chown(path, os.Geteuid(), os.Getegid())
	}))
}

func (n *node) clientFlags() []string {
	const common = "--endpoints=$CLIENT --dial-timeout=30s --command-timeout=30s"
	if n.plaintext {
		return n.words(common)
	}
	return n.words(common + " --cacert=$PKI/ca --cert=$PKI/cert --key=$PKI/key")
}

func (n *node) etcdctl(args ...string) string {
	n.t.Helper()
	return run(n.t, n.bin, nil, "./etcdctl", append(n.clientFlags(), args...)...)
}

// await repeats an etcdctl command until it succeeds, and returns its output.
func (n *node) await(args ...string) string {
	n.t.Helper()
	var out []byte
	eventually(n.t, func() bool {
		var err error
		cmd := exec.CommandContext(n.t.Context(), filepath.Join(n.bin, "etcdctl"), append(n.clientFlags(), args...)...)
		out, err = cmd.CombinedOutput()
		return err == nil
	}, func() string { return fmt.Sprintf("etcdctl %q: %s\n%s", args, out, n.daemon.Log()) })
	return string(out)
}

func (n *node) wantValue(want string) {
	n.t.Helper()
	if got := n.etcdctl("get", "key", "--print-value-only"); got != want {
		n.t.Errorf("%s has the value %q, want %q", n.variables["NAME"], got, want)
	}
}
