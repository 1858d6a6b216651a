package cli

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/tests/testkit/need"
)

// soleMember starts one-member clusters of either server on the same ports.
type soleMember struct {
	t            *testing.T
	client, port string // the client URL and the peer port
}

func newSoleMember(t *testing.T) soleMember {
	return soleMember{t, "http://" + need.Address(t), need.Port(t)}
}

// start runs etcd, or Sluice if etcd is empty. In args, PORT stands for the peer port and DIR for dir.
func (m soleMember) start(etcd, dir string, args ...string) *process {
	args = append([]string{
		"--name=m", "--data-dir=data", "--heartbeat-interval=5", "--election-timeout=50", "--unsafe-no-fsync",
		"--listen-client-urls=" + m.client, "--advertise-client-urls=" + m.client,
		"--listen-peer-urls=http://127.0.0.1:PORT", "--initial-advertise-peer-urls=http://127.0.0.1:PORT",
	}, args...)
	for i := range args {
		args[i] = strings.NewReplacer("PORT", m.port, "DIR", dir).Replace(args[i])
	}
	cmd := command(m.t, dir, nil, args...)
	if etcd != "" {
		cmd = exec.Command(etcd, args...)
		cmd.Dir, cmd.Env = dir, []string{}
	}
	return spawn(m.t, m.client, cmd)
}

// identity returns the IDs, name and URLs of a member once it serves, or "" if it exits first.
func (m soleMember) identity(p *process) string {
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		select {
		case <-p.ended:
			return ""
		case <-time.After(10 * time.Millisecond):
		}
		resp, err := client.Post(m.client+"/v3/cluster/member/list", "", strings.NewReader(`{"linearizable":true}`))
		if err != nil {
			continue
		}
		var list struct {
			Header struct {
				Cluster string `json:"cluster_id"`
			}
			Members []struct {
				ID, Name             string
				PeerURLs, ClientURLs []string
			}
		}
		err = json.NewDecoder(resp.Body).Decode(&list)
		_ = resp.Body.Close()
		if err == nil && len(list.Members) == 1 && len(list.Members[0].ClientURLs) > 0 {
			return fmt.Sprint(list)
		}
	}
	m.t.Fatal("the member neither serves nor exits")
	return ""
}

func (m soleMember) run(etcd, dir string, args ...string) string {
	p := m.start(etcd, dir, args...)
	identity := m.identity(p)
	_ = p.cmd.Process.Kill()
	p.status()
	return identity
}

func TestRestartIgnoresTheInitialCluster(t *testing.T) {
	t.Parallel()
	m, dir := newSoleMember(t), t.TempDir()
	p := m.start("", dir)
	first := m.identity(p)
	p.await("successfully notified init daemon")
	p.stop(syscall.SIGTERM)
	if again := m.run("", dir, "--initial-cluster=m=,${PEERS}"); again != first || first == "" {
		t.Errorf("%q has restarted as %q", first, again)
	}
}

func TestMembershipChangesCompareAddresses(t *testing.T) {
	t.Parallel()
	m, port := newSoleMember(t), need.Port(t)
	p := m.start("", t.TempDir(), "--election-timeout=1000")
	p.await("successfully notified init daemon")
	plain := func(port string) string { return "http://" + net.JoinHostPort("127.0.0.1", port) }
	respelled := func(port string) string { return "http://[::ffff:7f00:1]:0" + port }
	const add, update = "/v3/cluster/member/add", "/v3/cluster/member/update"
	var added struct{ Member struct{ ID string } }
	_, body := p.get(http.DefaultClient, "POST", add, `{"isLearner":true,"peerURLs":["`+plain(port)+`"]}`)
	if err := json.Unmarshal([]byte(body), &added); err != nil || added.Member.ID == "" {
		t.Fatal(body)
	}
	for _, path := range []string{add, update} {
		_, body := p.request(path, "", `{"ID":"`+added.Member.ID+`","peerURLs":["`+respelled(m.port)+`"]}`)
		if !strings.Contains(body, "Peer URLs already exists") {
			t.Errorf("%s with another spelling of a member's URL: %s", path, body)
		}
	}
	p.mustRequest(update, "", `{"ID":"`+added.Member.ID+`","peerURLs":["`+respelled(port)+`"]}`)

	joiner := newSoleMember(t)
	joiner.port = port
	j := joiner.start("", t.TempDir(), "--name=j", "--initial-cluster-state=existing", "--election-timeout=1000",
		"--initial-cluster=j="+plain(port)+",m="+respelled(m.port))
	j.await("successfully notified init daemon")
}
