//go:build integration || long

package deploy

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/s3"
)

// site stands in for the machines of the production page. Each is a directory and a set of loopback ports.
type site struct {
	t        *testing.T
	home     string // the working directory on all machines, so nothing needs to be copied
	path     string
	replaced []string           // pairs of the page's text and the test's
	members  map[string]service // by their machines' directories
}

func newSite(t *testing.T) *site {
	s, bin := &site{t: t, home: t.TempDir(), members: map[string]service{}}, t.TempDir()
	s.path = bin + ":" + os.Getenv("PATH")
	must(t, os.Symlink(testkit.Sluice(t), filepath.Join(bin, "sluice")))
	must(t, os.Symlink(need.Oracle(t).Etcdctl, filepath.Join(bin, "etcdctl")))
	// The test starts the services itself.
	must(t, os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\n"), 0o700))
	must(t, os.WriteFile(filepath.Join(s.home, "alerts.yaml"), read(t, "alerts.yaml"), 0o600))

	for n := 1; n <= 3; n++ {
		for port := 2379; port <= 2381; port++ {
			s.replaced = append(s.replaced, fmt.Sprintf("10.0.0.%d:%d", n, port), need.Address(t))
		}
	}
	uid := strconv.Itoa(os.Getuid())
	s.replaced = append(s.replaced, "10.0.0.1", "127.0.0.1", "10.0.0.2", "127.0.0.1", "10.0.0.3", "127.0.0.1",
		"localhost:9093", need.Address(t),
		"YOUR_KEY_ID", s3.AccessKey, "YOUR_SECRET", s3.SecretKey,
		"chown -R sluice", "chown -R "+uid, "chown prometheus", "chown "+uid)
	return s
}

// local replaces the page's addresses and paths with the test's.
func (s *site) local(root, text string) string {
	paths := []string{"/etc/", root + "/etc/", "/var/", root + "/var/"}
	return strings.NewReplacer(slices.Concat(s.replaced, paths)...).Replace(text)
}

// try runs commands of the page on the machine whose file system is the directory root.
func (s *site) try(root, commands string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "--norc", "-exc", s.local(root, commands))
	shell.Dir, shell.WaitDelay = s.home, time.Second
	shell.Env = []string{"PATH=" + s.path, "HOME=" + s.home, "ETCDCTL_DIAL_TIMEOUT=30s", "ETCDCTL_COMMAND_TIMEOUT=30s",
		"SLUICE_DEFAULT_ENDPOINT="}
	out, err := shell.CombinedOutput()
	return string(out), err
}

func (s *site) run(root, commands string) string {
	s.t.Helper()
	out, err := s.try(root, commands)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// await repeats commands until they succeed.
func (s *site) await(root, commands string) (out string) {
	s.t.Helper()
	eventually(s.t, func() bool {
		var err error
		out, err = s.try(root, commands)
		return err == nil
	}, func() string { return out })
	return out
}

// service is a running program.
type service struct {
	cmd  *exec.Cmd
	log  func() string
	stop func() // returns once the program has ended
}

// serve runs a service until the test ends.
func (s *site) serve(env []string, program string, args ...string) service {
	cmd := exec.Command(program, args...)
	cmd.Env = env
	log, stop := (&user{t: s.t}).background(cmd)
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Logf("%s:\n%s", program, log())
		}
		_ = cmd.Process.Kill() // quicker than an orderly stop; it may have ended
	})
	return service{cmd, log, stop}
}

// startMember sets up the nth member, and starts it as the unit would. It returns the machine's directory.
func (s *site) startMember(n int, naming, setup string) string {
	root, ip := s.t.TempDir(), fmt.Sprintf("10.0.0.%d", n)
	naming = strings.NewReplacer("m1", fmt.Sprintf("m%d", n), "10.0.0.1", ip).Replace(naming)
	s.run(root, naming+strings.ReplaceAll(setup, "$IP:", ip+":")) // on loopback, the members differ by port
	env := strings.Fields(string(read(s.t, root+"/etc/sluice/sluice.env")))
	env = append(env, "ETCD_DATA_DIR="+root+"/var/lib/sluice", "RUNTIME_DIRECTORY="+root)
	env = append(env, "ETCD_ELECTION_TIMEOUT=5000") // so that a busy machine fails no command with a leader change
	s.members[root] = s.serve(env, testkit.Sluice(s.t))
	return root
}

// startPrometheus sets Prometheus up, starts it and returns the address of its API.
func (s *site) startPrometheus(setup string) string {
	root, address := s.t.TempDir(), need.Address(s.t)
	must(s.t, os.MkdirAll(root+"/etc/prometheus", 0o700))
	s.run(root, setup)
	s.serve(nil, "prometheus", "--config.file="+root+"/etc/prometheus/prometheus.yml",
		"--storage.tsdb.path="+root+"/data", "--web.listen-address="+address)
	return "http://" + address + "/api/v1/"
}

func TestProductionPageLeadsToAWorkingCluster(t *testing.T) {
	t.Parallel()
	followProduction(t, string(read(t, productionPage)))
}

// productionCommands is the page's blocks of commands.
type productionCommands struct{ certificates, naming, setup, users, use, monitoring, drill string }

func parseProduction(t *testing.T, page string) productionCommands {
	var blocks []string
	for _, match := range shellBlock.FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) != 7 {
		t.Fatalf("the page has %d blocks of commands, but the test runs 7", len(blocks))
	}
	return productionCommands{blocks[0], blocks[1], blocks[2], blocks[3], blocks[4], blocks[5], blocks[6]}
}

// startProduction follows the page until its three members run. It returns the root directory of each machine.
func startProduction(t *testing.T, page productionCommands) (s *site, workstation string, members []string) {
	needTools(t, "openssl", "age-keygen")
	s, workstation = newSite(t), t.TempDir()
	s.replaced = append(s.replaced, "https://s3.example.com", need.S3(t).Endpoint)
	s.run(workstation, page.certificates)
	for n := 1; n <= 3; n++ {
		members = append(members, s.startMember(n, page.naming, page.setup))
	}
	return s, workstation, members
}

// exports returns the commands that set a workstation's variables.
func (p productionCommands) exports() string {
	return strings.Join(exportLine.FindAllString(p.users, -1), "")
}

func followProduction(t *testing.T, text string) {
	page := parseProduction(t, text)
	needTools(t, "prometheus", "promtool")
	s, workstation, members := startProduction(t, page)
	api := s.startPrometheus(page.monitoring)
	s.run(workstation, page.users)
	// A member may lag behind the new users. A slow sync is a finding, which makes the status's exit code 1.
	s.await(workstation, page.exports()+strings.TrimSpace(page.use)+" | grep 'Live voters: 3 of 3'")
	s.run(workstation, "grep /app/greeting first.db")
	s.wantStrangersRefused(workstation)

	for _, root := range members {
		s.await(root, "rm -rf from-backup; sluice restore /var/backups/sluice/*.db --data-dir from-backup")
	}
	s.await(workstation, "rm -rf drill\n"+page.drill+"grep /app/greeting drill/member/snap/db")

	query := api + "query?query=" + url.QueryEscape(`count(sluice_build_info and on (instance) up{job="etcd"} == 1)`)
	scrapesAll := func() bool { return strings.Contains(get(query), `,"3"]`) }
	eventually(t, scrapesAll, func() string { return get(api + "targets") })
	rules := get(api + "rules")
	for _, a := range alerts(t) {
		wantText(t, "Prometheus's list of rules", rules, `"name":"`+a.Alert+`"`)
	}
}

func (s *site) wantStrangersRefused(root string) {
	const curl = "curl -sS --cacert "
	const put = "etcdctl --endpoints https://10.0.0.1:2379 --cacert client-ca.crt put /other x "
	for command, want := range map[string]string{
		put + "--cert app.crt --key app.key":                                              "permission denied",
		curl + "client-ca.crt https://10.0.0.1:2379/version":                              "curl: (",
		curl + "client-ca.crt https://10.0.0.1:2381/metrics":                              "curl: (",
		curl + "peer-ca.crt --cert root.crt --key root.key https://10.0.0.1:2380/members": "curl: (",
	} {
		var out string
		eventually(s.t, func() bool {
			var err error
			out, err = s.try(root, command)
			// curl's error 60 would mean that it has refused the member, not the reverse.
			return err != nil && strings.Contains(out, want) && !strings.Contains(out, "curl: (60)")
		}, func() string { return "want a refusal, got:\n" + out })
	}
}
