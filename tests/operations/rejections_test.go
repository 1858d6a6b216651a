//go:build integration || long

package operations

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/bench/process"
	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/server/report"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

// clusterStatus returns the JSON of sluice status, whatever its exit status.
func clusterStatus(t *testing.T, d *process.Daemon) (c report.Cluster) {
	t.Helper()
	out, _ := exec.CommandContext(bounded(t), testkit.Sluice(t), "status", "-o=json", "--data-dir", d.Dir).Output()
	check(t, json.Unmarshal(out, &c))
	return c
}

// findingsOfKinds returns the texts of those findings.
func findingsOfKinds(c report.Cluster, kinds ...condition.Kind) (texts string) {
	for _, f := range c.Findings {
		if slices.Contains(kinds, f.Kind) {
			texts += f.Text + "\n"
		}
	}
	return texts
}

// awaitReasons waits until a member has counted exactly these errors since its start.
func awaitReasons(t *testing.T, d *process.Daemon, want map[calls.Reason]float64) {
	t.Helper()
	socket := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			path, err := os.Readlink(d.Dir + "/admin.sock") // the link's own path may be too long
			if err != nil {
				return nil, err
			}
			return new(net.Dialer).DialContext(ctx, "unix", path)
		},
	}}
	wait.Until(t, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/admin/cluster", nil)
		check(t, err)
		response, err := socket.Do(request)
		check(t, err)
		var report report.Report
		check(t, errors.Join(json.NewDecoder(response.Body).Decode(&report), response.Body.Close()))
		got := map[calls.Reason]float64{}
		for _, g := range report.Tuning[report.Cluster.Self].Totals.Calls.Reasons {
			got[calls.Reason(g.Name)] += g.Count
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the member has counted %v, and the clients %v", got, want)
		}
		return nil
	})
}

func postForError(t *testing.T, client *http.Client, url, body string) error {
	request, err := http.NewRequestWithContext(bounded(t), http.MethodPost, url, strings.NewReader(body))
	check(t, err)
	request.Close = true
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	lines, err := io.ReadAll(response.Body)
	check(t, errors.Join(err, response.Body.Close()))
	if response.StatusCode != http.StatusOK || strings.Contains(string(lines), `{"error":`) {
		return errors.New(response.Status)
	}
	return nil
}

// watchForError watches a key from revision 1 until the watcher is cancelled. It does not use clientv3.Watch, which may
// create the watcher a second time if the first has ended before Watch returns.
func watchForError(ctx context.Context, conn *grpc.ClientConn, key string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte(key), StartRevision: 1}
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	for err == nil {
		var response *pb.WatchResponse
		if response, err = stream.Recv(); response.GetCanceled() {
			return fmt.Errorf("cancelled: %v", response)
		}
	}
	return err
}

// clientMistake is an attempt that ends in an error.
type clientMistake struct {
	reason  calls.Reason
	attempt func() error
}

// clientMistakes enables authentication, with a user who may only use the key "own".
func clientMistakes(t *testing.T, d *process.Daemon) []clientMistake {
	for line := range strings.SplitSeq("put own 1;put own 2;compact 3;user add root:p;user grant-role root root;"+
		"user add app:p;role add app;role grant-permission app readwrite own;user grant-role app app;auth enable", ";") {
		check(t, errOf(testkit.Etcdctl(bounded(t), d, strings.Fields(line)...)))
	}
	app, err := clientv3.New(clientv3.Config{
		Endpoints: []string{d.Client}, Username: "app", Password: "p", Logger: zap.NewNop(),
	})
	check(t, err)
	t.Cleanup(func() { _ = app.Close() })
	ctx, conn := t.Context(), app.ActiveConnection()
	post := func(path, body string) func() error {
		return func() error { return postForError(t, d.HTTP(), d.Client+path, body) }
	}
	put := func(key string, bytes int) func() error {
		request := &pb.PutRequest{Key: []byte(key), Value: make([]byte, bytes)}
		return func() error { return errOf(pb.NewKVClient(conn).Put(ctx, request, grpc.MaxCallSendMsgSize(1<<30))) }
	}
	watch := func(key string) func() error { return func() error { return watchForError(ctx, conn, key) } }
	invoke := func(method string) func() error { // its key is no valid text, and no valid comparison
		return func() error {
			return conn.Invoke(ctx, method, &mvccpb.KeyValue{Key: []byte{0xff}}, new(pb.TxnResponse))
		}
	}
	jsonPut := func(bytes int) string { return `{"key": "b3du", "value": "` + strings.Repeat("A", bytes) + `"}` }
	return []clientMistake{
		{"permission denied", put("other", 1)},
		{"permission denied", func() error { return errOf(app.Get(ctx, "other")) }},
		{"permission denied", watch("other")},
		{"permission denied", func() error {
			return errOf(lockpb.NewLockClient(conn).Lock(ctx, &lockpb.LockRequest{Name: []byte("other")}))
		}},
		{"wrong user name or password", func() error { return errOf(app.Authenticate(ctx, "app", "wrong")) }},
		{"not logged in", post("/v3/kv/put", jsonPut(4))},
		{calls.Compacted, func() error { return errOf(app.Get(ctx, "own", clientv3.WithRev(1))) }},
		{calls.Compacted, watch("own")},
		{calls.LeaseNotFound, func() error { return errOf(app.Put(ctx, "own", "", clientv3.WithLease(7))) }},
		{calls.LeaseNotFound, func() error { return errOf(app.KeepAliveOnce(ctx, 7)) }},
		{calls.Invalid, put("", 1)},
		{calls.TooLarge, put("own", 200<<10)},
		{calls.TooLarge, put("own", 1<<20)},
		{calls.TooLarge, post("/v3/kv/put", jsonPut(1<<20))},
		{calls.TooLarge, post("/v3/kv/put", jsonPut(2<<20))},
		{calls.Malformed, invoke(pb.KV_Txn_FullMethodName)},
		{calls.Malformed, invoke(pb.Auth_UserGet_FullMethodName)},
		{calls.Malformed, post("/v3/kv/put", "{")},
		{calls.Malformed, post("/v3/watch", "")},
		{calls.Malformed, post("/v3/watch", `{"progress_request": {}} ]`)},
		{calls.UnknownMethod, invoke("/etcdserverpb.KV/permission denied")},
		{calls.UnknownMethod, post("/v3alpha/kv/put", "{}")},
		{calls.WrongScheme, func() error {
			return postForError(t, d.HTTP(), strings.Replace(d.Client, "http:", "https:", 1)+"/v3/kv/put", "{}")
		}},
	}
}

func TestMemberCountsEveryErrorThatItsClientsCount(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"native", "grpc-go"} {
		t.Run(transport, func(t *testing.T) {
			t.Parallel()
			d := testkit.StartMember(t, "--transport="+transport, "--max-request-bytes=102400")
			mistakes, want := clientMistakes(t, d), map[calls.Reason]float64{}
			for _, i := range rand.Perm(3 * len(mistakes)) {
				m := mistakes[i%len(mistakes)]
				if m.attempt() == nil {
					t.Fatalf("attempt %d has succeeded, want %s", i%len(mistakes), m.reason)
				}
				want[m.reason]++
			}
			awaitReasons(t, d, want)
			wait.Until(t, func(ctx context.Context) error { // a busy machine can cause a finding for a moment
				for range 20 {
					_ = mistakes[0].attempt()
				}
				for _, command := range [][]string{{"status"}, {"tune", "--advise"}} {
					out, err := exec.CommandContext(ctx, d.Program, append(command, "--data-dir", d.Dir)...).Output()
					if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "),
						"were rejected (mostly: permission denied") {
						return errors.Join(err, fmt.Errorf("%s prints:\n%s", command, out))
					}
				}
				return nil
			})
		})
	}
}

func TestOnlyAReloadThatLocksOutClientsIsAFinding(t *testing.T) {
	t.Parallel()
	ca, renewedCA, strangers := pki.NewCA(t, "ca"), pki.NewCA(t, "ca"), pki.NewCA(t, "ca")
	flags, address := testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member")), need.Address(t)
	d := testkit.Member(t, testkit.Sluice(t), flags...)
	d.Extra = append(d.Extra, "--listen-client-urls="+d.Client+",https://"+address)
	testkit.Start(t, d)
	install := func(trusted, own *pki.Identity) {
		contents := map[string][]byte{
			"--trusted-ca-file": trusted.CertPEM, "--cert-file": own.CertPEM, "--key-file": own.KeyPEM,
		}
		for _, flag := range flags {
			name, path, _ := strings.Cut(flag, "=")
			check(t, os.WriteFile(path, contents[name], 0o600))
		}
	}
	counted := map[calls.Reason]float64{}
	connect := func(issuer, trusted *pki.Identity, reason calls.Reason, finding string) {
		t.Helper()
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: issuer.Issue(t, "app").TLS(trusted)}}
		if err := postForError(t, client, "https://"+address+"/v3/maintenance/status", "{}"); err != nil {
			counted[reason]++
		} else if reason != "" {
			t.Fatalf("the client has connected, want %s", reason)
		}
		awaitReasons(t, d, counted)
		got := findingsOfKinds(clusterStatus(t, d), condition.Lockout)
		if !strings.Contains(got, finding) || finding == "" && got != "" {
			t.Fatalf("the findings are %q, want %q", got, finding)
		}
	}

	install(ca, ca.Issue(t, "member"))
	for _, probe := range []string{"", "", "GET / HTTP/1.0\r\n\r\n"} {
		conn, err := new(net.Dialer).DialContext(bounded(t), "tcp", address)
		check(t, err)
		check(t, errors.Join(errOf(conn.Write([]byte(probe))), conn.Close()))
	}
	connect(ca, strangers, calls.DistrustedMember, "")

	install(renewedCA, ca.Issue(t, "member"))
	connect(strangers, ca, calls.BadCertificate, "")
	connect(ca, ca, calls.BadCertificate, "/trusted-ca. Last error: client certificate not accepted")
	connect(renewedCA, ca, "", "Some clients cannot connect")

	install(ca, strangers.Issue(t, "member"))
	connect(ca, ca, calls.DistrustedMember, "/cert. Last error: client does not accept")
	install(ca, ca.Issue(t, "member"))
	connect(ca, ca, "", "")
}
