//go:build integration || long

package deploy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// supervisors stands in for the commands that restart members. Any other use of them ends the shell.
const supervisors = `
restart() { curl -fsS "$SUPERVISOR/?member=$1"; }
systemctl() {
  case $* in
  "restart sluice" | "restart etcd") restart $((${NAME#m} - 1)) ;;
  daemon-reload) find /etc/systemd/system/etcd.service.d -name '*.conf' -exec cat {} + > /var/loaded.conf ;;
  *) exit 2 ;;
  esac
}
docker() {
  case $* in
  "compose -f deploy/compose.yaml exec -T m1 "*) "${@:7}" ;;
  "compose -f deploy/compose.yaml up -d --no-deps m"[123]) restart $((${7#m} - 1)) ;;
  *) exit 2 ;;
  esac
}
kubectl() {
  local name probes=(10.0.0.1:2381 10.0.0.2:2381 10.0.0.3:2381)
  case $* in
  "wait --for=condition=Ready --timeout=0 pod "*)
    for name in "${@:5}"; do curl -fsS ${probes[${name#sluice-}]}/readyz || return; done ;;
  "delete pod sluice-"[012]) restart ${3#sluice-} ;;
  *) exit 2 ;;
  esac
}
`

// supervised is a cluster without TLS, set up from sluice.env, whose members a page's commands can restart.
type supervised struct {
	*site
	roots     [3]string
	members   [3]*process.Daemon
	restarted []int
	unit      func(root string) unit
}

// unit is what a machine starts. settings has the format of an environment file.
type unit struct{ program, flags, settings string }

func startSupervised(t *testing.T) *supervised {
	needTools(t, "bash", "curl")
	c := &supervised{site: newSite(t), unit: func(root string) unit {
		file := string(read(t, root+"/etc/sluice/sluice.env"))
		return unit{program: testkit.Sluice(t), settings: file + "\nETCD_DATA_DIR=" + root + "/var/lib/sluice"}
	}}
	settings := regexp.MustCompile(`(?m)^#(.*10\.0\.0\.1.*|.*=auto)`).
		ReplaceAllString(string(read(t, "sluice.env")), "$1")
	for i := range c.members {
		own := fmt.Sprintf("URLS=http://10.0.0.%d", i+1)
		edit := strings.NewReplacer("NAME=m1", fmt.Sprint("NAME=m", i+1), ",http://127.0.0.1:2379", "",
			"URLS=http://10.0.0.1", own, "URLS=http://127.0.0.1", own)
		c.roots[i] = t.TempDir()
		write(t, c.roots[i]+"/etc/sluice/sluice.env", c.local(c.roots[i], edit.Replace(settings)))
		must(t, os.MkdirAll(c.roots[i]+"/var/log", 0o700))
		c.start(i)
	}
	for i := range c.members {
		c.awaitReady(i)
	}
	return c
}

// start runs a member with its current settings, and does not wait for it.
func (c *supervised) start(i int) {
	root := c.roots[i]
	log, err := os.Create(root + "/var/log/sluice")
	must(c.t, err)
	u := c.unit(root)
	d := process.Command(u.program, nil, c.metricsURL(i))
	d.Under, d.Output = []string{"sh", "-c", `exec "$0"` + u.flags}, log // drops the flags of process.Command
	d.Env = regexp.MustCompile(`(?m)^ETCD_.*`).FindAllString(u.settings, -1)
	d.Env = append(d.Env, "RUNTIME_DIRECTORY="+root)
	c.t.Cleanup(func() {
		d.Kill()
		must(c.t, log.Close())
	})
	must(c.t, d.Spawn())
	c.members[i] = d
}

func (c *supervised) metricsURL(i int) string {
	return c.local("", fmt.Sprintf("http://10.0.0.%d:2381", i+1))
}

func (c *supervised) awaitReady(i int) { c.awaitPage(i, "/readyz", "ok") }

func (c *supervised) awaitMetric(i int, line string) { c.awaitPage(i, "/metrics", "\n"+line+"\n") }

func (c *supervised) awaitPage(i int, path, text string) {
	eventually(c.t, func() bool { return strings.Contains(get(c.metricsURL(i)+path), text) }, func() string {
		return fmt.Sprintf("%s of m%d lacks %q:\n%s", path, i+1, text, read(c.t, c.roots[i]+"/var/log/sluice"))
	})
}

// restart fails the test unless the other members have a quorum while this one is down.
func (c *supervised) restart(i int) {
	must(c.t, c.members[i].Stop())
	for other := range c.members {
		if other != i {
			c.awaitReady(other)
		}
	}
	c.start(i)
	c.restarted = append(c.restarted, i)
}

// on runs commands on a member's machine, and carries out the restarts that they ask for.
func (c *supervised) on(i int, commands string) {
	c.t.Helper()
	requests, done := make(chan int, 1), make(chan struct{}, 1) // the shell makes one request at a time
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		member, _ := strconv.Atoi(r.FormValue("member")) // the result of shell arithmetic
		requests <- member
		<-done
	}))
	defer server.Close()
	defer close(done)
	commands = fmt.Sprintf("NAME=m%d SUPERVISOR=%s\n", i+1, server.URL) + supervisors +
		"export ETCDCTL_ENDPOINTS=http://$IP:2379 ETCDCTL_DIAL_TIMEOUT=2s ETCDCTL_COMMAND_TIMEOUT=3s\n" + commands
	var out string
	exited := make(chan error, 1)
	go func() {
		var err error
		out, err = c.try(c.roots[i], strings.ReplaceAll(commands, "$IP", fmt.Sprint("10.0.0.", i+1)))
		exited <- err
	}()
	for {
		select {
		case member := <-requests:
			c.restart(member)
			done <- struct{}{}
		case err := <-exited:
			if err != nil {
				c.t.Fatalf("m%d: %v\n%s", i+1, err, out)
			}
			return
		}
	}
}
