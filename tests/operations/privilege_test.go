//go:build long

package operations

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

const (
	sitePassword = "correct-horse"
	privateKeys  = "/private-tenant/"
)

// recordedSite is three members with TLS, roles and audit logs, whose clients and peers connect through recorders.
type recordedSite struct {
	*testing.T
	*process.Cluster
	ca        *pki.Identity
	archive   string
	endpoint  string // of the first member
	recorders []*recorder
	logs      []auditFile
}

func startRecordedSite(t *testing.T) *recordedSite {
	s := &recordedSite{T: t, ca: pki.NewCA(t, "ca"), archive: t.TempDir()}
	files := newSecrets(t, inPlace, s.ca, s.ca.Issue(t, "member"))
	s.Cluster = secureCluster(t, s.ca.Issue(t, "root").TLS(s.ca), files, files, files)
	front := func(url string) string {
		r := record(t, strings.TrimPrefix(url, "https://"), true)
		s.recorders = append(s.recorders, r)
		return "https://" + r.address
	}
	for _, d := range slices.Backward(s.Members) {
		d.Advertised, s.endpoint = front(d.Peer), front(d.Client)
		d.Extra = slices.Concat(d.Extra, roleFlags, []string{
			"--advertise-client-urls=" + s.endpoint, "--archive-url=" + s.archive, "--log-level=debug", "--trace-slow=1ms",
			"--admission-shares=prefix=" + privateKeys + ":keys-max=1,bytes-per-second=1MiB",
		})
		s.logs = slices.Insert(s.logs, 0, withAuditLog(t, d, "all"))
	}
	s.SecurePeers() // again, for the recorders' addresses
	check(t, s.Start(t.Context()))
	return s
}

// as returns the flags of etcdctl and sluice for a user, who is identified by a password or else by a certificate.
func (s *recordedSite) as(user string, byPassword bool) string {
	name, login := user, ""
	if byPassword {
		name, login = "", " --user "+user+":"+sitePassword
	}
	files := newSecrets(s.T, inPlace, s.ca, s.ca.Issue(s.T, name))
	return fmt.Sprintf(" --endpoints %s --cacert %s --cert %s --key %s --dial-timeout 1m --command-timeout 1m%s",
		s.endpoint, files.path("ca"), files.path("cert"), files.path("key"), login)
}

func (s *recordedSite) etcdctl(line string) error {
	out, err := exec.CommandContext(bounded(s.T), need.Oracle(s.T).Etcdctl, strings.Fields(line)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("etcdctl %s: %w: %s", line, err, out)
	}
	return nil
}

// page makes a request as the page does, with a token or a certificate's name.
func (s *recordedSite) page(name, token, verb, path, body string) (int, string) {
	r, err := http.NewRequestWithContext(bounded(s.T), verb, s.endpoint+path, strings.NewReader(body))
	check(s, err)
	if token != "" {
		r.Header.Set("Authorization", token)
	}
	transport := &http.Transport{TLSClientConfig: s.ca.Issue(s.T, name).TLS(s.ca), DisableKeepAlives: true}
	response, err := transport.RoundTrip(r)
	check(s, err)
	text, err := io.ReadAll(response.Body)
	check(s, errors.Join(err, response.Body.Close()))
	return response.StatusCode, string(text)
}

func (s *recordedSite) wantRoutesByRole() {
	_, shown := s.page("root", "", http.MethodGet, "/admin/cluster", "")
	if !strings.Contains(shown, privateKeys) {
		s.Errorf("root does not see the prefix either: %s", shown)
	}
	for _, user := range limitedRoles {
		_, login := s.page("", "", http.MethodPost, "/v3/auth/authenticate",
			fmt.Sprintf(`{"name": %q, "password": %q}`, user, sitePassword))
		token := regexp.MustCompile(`"token":\s*"([^"]+)"`).FindStringSubmatch(login)[1]
		basic := "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+sitePassword))
		for route, roles := range map[string]string{
			"GET /pipeline.json": "monitor", "GET /admin/settings": "monitor", "GET /admin/cluster": "monitor backup",
			"PUT /admin/archive/base": "backup", "GET /debug/vars": "monitor backup maintenance",
			"GET /debug/pprof/cmdline": "monitor backup maintenance",
			"GET /admin/usage":         "", "PUT /admin/settings": "", "DELETE /admin/settings?name=mailbox-watch": "",
		} {
			verb, path, _ := strings.Cut(route, " ")
			proofs := [][2]string{{user, ""}, {"", token}}
			if strings.HasPrefix(path, "/admin/") {
				proofs = append(proofs, [2]string{"", basic})
			}
			for _, proof := range proofs {
				want := http.StatusUnauthorized
				if strings.Contains(roles, user) {
					want = http.StatusOK
				}
				got, body := s.page(proof[0], proof[1], verb, path, "{}")
				if got != want || strings.Contains(body, privateKeys) {
					s.Errorf("%s by %s with %q: status %d, want %d and no key in %s", route, user, proof, got, want, body)
				}
			}
		}
	}
}

func (s *recordedSite) wantNoCredentialsRecorded() {
	credential := regexp.MustCompile(sitePassword + `|\b[A-Za-z]{16}\.\d+\b|Basic [\w=]{16}|\$2a\$`)
	var texts []string
	for i, d := range s.Members {
		check(s.T, d.Stop()) // flushes both logs
		texts = append(texts, d.Log(), s.logs[i].text(s.T))
	}
	traffic := 0
	for _, r := range s.recorders {
		r.mu.Lock()
		texts, traffic = append(texts, r.sent.String()), traffic+r.sent.Len()
		r.mu.Unlock()
	}
	for _, text := range texts {
		if at := credential.FindStringIndex(text); at != nil {
			s.Errorf("a credential was recorded: %q", text[max(0, at[0]-200):at[1]])
		}
	}
	if traffic < 100<<10 {
		s.Errorf("only %d bytes have passed the recorders", traffic)
	}
}

func TestRoutineJobsNeedNoRootAndLeaveATrailWithoutCredentials(t *testing.T) {
	t.Parallel()
	s, shell := startRecordedSite(t), terminal{t, nil}
	root, log := s.as("root", false), s.logs[0]
	for _, name := range append([]string{"root"}, limitedRoles...) {
		check(t, s.etcdctl("user add "+name+":"+sitePassword+root))
		check(t, s.etcdctl("role add "+name+root))
		check(t, s.etcdctl("user grant-role "+name+" "+name+root))
	}
	check(t, s.etcdctl("auth enable"+root))
	shell.run(0, "archive base"+root) // the history starts after it
	check(t, s.etcdctl("put "+privateKeys+"k "+storedValue+s.as("root", true)))
	log.want(t, `"user":"root","identified_by":"token".*"key":"`+privateKeys+`k"}\],"result":"OK","revision":2`)
	eventually(t, func(ctx context.Context) error {
		_, out, errs := shell.try(ctx, "history "+privateKeys+"k -o json --from "+s.archive)
		if !strings.Contains(out, `"user":"root"`) {
			return errors.New(out + errs)
		}
		return nil
	})

	for _, byPassword := range []bool{false, true} {
		monitor, backup := s.as("monitor", byPassword), s.as("backup", byPassword)
		maintenance := s.as("maintenance", byPassword)
		out := shell.run(1, "status"+monitor, "Live voters: 3 of 3", "prefix quota in rule 1") +
			shell.run(0, "tune"+monitor, "admission-shares") + shell.run(0, "tune --advise"+monitor)
		if strings.Contains(out, privateKeys) {
			t.Errorf("the monitor sees a key name:\n%s", out)
		}
		shell.run(1, "tune mailbox-watch=7"+monitor)
		shell.run(0, "archive base"+backup, "archived")
		snapshot := filepath.Join(t.TempDir(), "snapshot")
		check(t, s.etcdctl("snapshot save "+snapshot+backup))
		check(t, errOf(os.Stat(snapshot)))
		for _, command := range []string{"defrag", "endpoint hashkv", "alarm disarm"} {
			check(t, s.etcdctl(command+maintenance))
		}
	}
	check(t, s.etcdctl("compaction 2"+s.as("maintenance", false)))
	s.wantRoutesByRole()
	shell.run(0, "tune mailbox-watch=7 --data-dir "+s.Members[0].Dir)
	for _, pattern := range []string{
		`"user":"backup","identified_by":"certificate","certificate":"backup".*Snapshot","result":"OK"`,
		`"user":"backup","identified_by":"password".*"PUT /admin/archive/base","result":"200"`,
		`"user":"maintenance".*"compact_revision":"2","result":"OK"`,
		`"user":"monitor".*"PUT /admin/settings".*"result":"401"`,
		`"client":"uid \d+, pid \d+","via":"socket","method":"PUT /admin/settings","settings":"mailbox-watch"`,
	} {
		log.want(t, pattern)
	}
	s.wantNoCredentialsRecorded()
}
