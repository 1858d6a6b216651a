//go:build long

package operations

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/health/grpc_health_v1" // registers the service's descriptor
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"sluice/bench/process"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

const storedValue = "stored-value"

// servedMethods returns the methods of every service that has metrics, and of those whose metrics appear late.
func servedMethods(t *testing.T, d *process.Daemon) (methods []protoreflect.MethodDescriptor) {
	services := map[protoreflect.Descriptor]bool{
		lockpb.File_server_rpc_lockpb_lock_proto.Services().Get(0):             true,
		electionpb.File_server_rpc_electionpb_election_proto.Services().Get(0): true,
	}
	_, metrics, err := fetch(bounded(t), d.Client+"/metrics", d.TLS)
	check(t, err)
	for _, match := range regexp.MustCompile(`grpc_service="([^"]+)"`).FindAllStringSubmatch(metrics, -1) {
		service, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(match[1]))
		check(t, err)
		services[service] = true
	}
	for service := range services {
		list := service.(protoreflect.ServiceDescriptor).Methods()
		for i := range list.Len() {
			methods = append(methods, list.Get(i))
		}
	}
	return methods
}

// sampleRequest has something secret in every field that can hold it, and gets a response or an error at once.
func sampleRequest(m protoreflect.MethodDescriptor) proto.Message {
	if m.FullName() == "etcdserverpb.Watch.Watch" {
		create := &pb.WatchCreateRequest{Key: []byte("k")}
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	}
	request := dynamicpb.NewMessage(m.Input())
	for name, text := range map[protoreflect.Name]string{
		"key": "k", "name": "x", "value": storedValue, "password": storedValue, "hashedPassword": storedValue,
	} {
		if f := m.Input().Fields().ByName(name); f != nil && f.Kind() == protoreflect.BytesKind {
			request.Set(f, protoreflect.ValueOfBytes([]byte(text)))
		} else if f != nil {
			request.Set(f, protoreflect.ValueOfString(text))
		}
	}
	return request
}

// auditWalk makes calls as the user app, each in a trace of its own and with a forged origin.
type auditWalk struct {
	*testing.T
	d     *process.Daemon
	conn  *grpc.ClientConn
	token string
	wants map[string]string // the pattern of a line, by trace ID
}

const forgedOrigin = "guess\n192.0.2.1:1\nroot"

func (w *auditWalk) expect(via, method string) (traceparent string) {
	id := fmt.Sprintf("%032x", len(w.wants)+1)
	w.wants[id] = `"certificate":"client","client":"127.0.0.1:\d+","via":"` + via + `","method":"` + method + `.*` + id
	return "00-" + id + "-0000000000000001-00"
}

func (w *auditWalk) call(method string, request, response proto.Message) {
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(bounded(w.T),
		"token", w.token, "traceparent", w.expect("grpc", method), "sluice-origin-bin", forgedOrigin))
	defer cancel()
	stream, err := w.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	check(w, err)
	_, _ = stream.SendMsg(request), stream.CloseSend()
	_ = stream.RecvMsg(response) // most calls are denied
}

func (w *auditWalk) request(via, method, verb, path string, body []byte) {
	r, err := http.NewRequestWithContext(bounded(w.T), verb, w.d.Client+path, bytes.NewReader(body))
	check(w, err)
	r.Header.Set("Authorization", w.token)
	r.Header.Set("Traceparent", w.expect(via, method))
	r.Header.Set("X-Forwarded-For", "192.0.2.1")
	r.Header.Set("Grpc-Metadata-Sluice-Origin-Bin", base64.StdEncoding.EncodeToString([]byte(forgedOrigin)))
	response, err := w.d.HTTP().Do(r)
	check(w, err)
	check(w, response.Body.Close())
}

func (w *auditWalk) methods() {
	for _, m := range servedMethods(w.T, w.d) {
		method, request := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()), sampleRequest(m)
		w.call(method, request, dynamicpb.NewMessage(m.Output()))
		body, err := protojson.Marshal(request)
		check(w, err)
		for _, path := range regexp.MustCompile(`/v3/[^"]+`).FindAllString(prototext.Format(m.Options()), -1) {
			w.request("json", method, http.MethodPost, path, body)
		}
	}
}

func (w *auditWalk) routes() {
	files, err := filepath.Glob("../../server/admin/*.go")
	check(w, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		check(w, err)
		for _, match := range regexp.MustCompile(`Path += "(/admin/[^"]+)"`).FindAllSubmatch(source, -1) {
			for _, verb := range []string{http.MethodGet, http.MethodPut, http.MethodDelete} {
				w.request("http", verb+" "+string(match[1]), verb, string(match[1]), nil)
			}
		}
	}
	w.request("http", "GET /pipeline.json", http.MethodGet, "/pipeline.json", nil)
	w.request("json", "POST /v3/kv/put", http.MethodPost, "/v3/kv/put", []byte(`{"value": `+storedValue))
}

func TestEveryMethodAndRouteLeavesOneAuditLine(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"native", "grpc-go"} {
		t.Run(transport, func(t *testing.T) {
			t.Parallel()
			ca := pki.NewCA(t, "ca")
			d := testkit.Member(t, testkit.Sluice(t), testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member"))...)
			d.Client, d.TLS = https(d.Client), ca.Issue(t, "client").TLS(ca)
			d.Extra = append(d.Extra, "--bcrypt-cost=4", "--transport="+transport, "--max-request-bytes=10000")
			log := withAuditLog(t, d, "all")
			testkit.Start(t, d)
			enableAuth(t, d)
			log.want(t, `Z","certificate":"client".*UserAdd","target_user":"root"`) // without authentication
			app := connect(t, "app", d)
			login, err := app.Authenticate(bounded(t), "app", password)
			check(t, err)
			w := &auditWalk{t, d, dialOnce(t, d), login.Token, map[string]string{}}
			w.methods()
			w.routes()
			const put = pb.KV_Put_FullMethodName
			for _, size := range []int{20000, 600000} { // too large for the member, and for the transport
				request := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, size)}
				w.call(put, request, new(pb.PutResponse))
				body, err := protojson.Marshal(request)
				check(t, err)
				w.request("json", put, http.MethodPost, "/v3/kv/put", body)
			}
			for _, pattern := range w.wants {
				if !strings.Contains(pattern, "POST") { // a request that is not understood has no user
					pattern = `"user":"app","identified_by":"token",` + pattern
				}
				log.want(t, pattern)
			}
			wantAuditDetails(t, log, app)
			check(t, d.Stop())
			text := log.text(t)
			for id, pattern := range w.wants {
				want := 1
				if strings.Contains(pattern, pb.Watch_Watch_FullMethodName) {
					want = 2 // its creation and its end
				}
				if n := strings.Count(text, id); n != want {
					t.Errorf("%d lines for %s", n, pattern)
				}
			}
			for _, secret := range []string{storedValue, password, login.Token, "$2a$", "192.0.2.1"} {
				if strings.Contains(text, secret) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(secret))) {
					t.Errorf("the audit log contains %q", secret)
				}
			}
			for line := range strings.Lines(text) {
				if !json.Valid([]byte(line)) {
					t.Errorf("not JSON: %s", line)
				}
			}
			if info, err := os.Stat(string(log)); err != nil || info.Mode() != 0o600 || len(w.wants) < 100 {
				t.Errorf("%d calls in the file %v (%v)", len(w.wants), info, err)
			}
		})
	}
}

func wantAuditDetails(t *testing.T, log auditFile, app *clientv3.Client) {
	lease, err := app.Grant(bounded(t), 600)
	check(t, err)
	check(t, errOf(app.KeepAliveOnce(bounded(t), lease.ID)))
	log.want(t, fmt.Sprintf(`LeaseKeepAlive","leases":\["%x"\]`, lease.ID))
	txn, err := app.Txn(bounded(t)).Then(clientv3.OpPut("k\xff", storedValue)).Else(clientv3.OpDelete("l")).Commit()
	check(t, err)
	log.want(t, `"op":"put","branch":"then","key_base64":"a/8="},{"op":"delete","branch":"else","key":"l"}\],`+
		fmt.Sprintf(`"branch":"then","result":"OK","revision":%d\b`, txn.Header.Revision))
	app.Watch(t.Context(), "kept open")
	log.want(t, `"user":"app".*"op":"watch","key":"kept open"}\],"result":"OK"`)
	<-app.Watch(bounded(t), "z")
	log.want(t, `"user":"app".*"op":"watch","key":"z"}\],"result":"PermissionDenied"`)
	log.want(t, `"op":"watch","key":"k"}\],"result":"Canceled"`)
	log.want(t, `"user":"app".*Lock/Lock","keys":\[{"op":"name","key":"x"}\].*permission denied`)
	log.want(t, `Authenticate","target_user":"x".*authentication failed`)
}

func TestCallsThatAreRefusedEarlyAreAudited(t *testing.T) {
	t.Parallel()
	c := startCluster(t, testkit.Sluice(t))
	learner, err := c.Announce(bounded(t), testkit.Sluice(t), true)
	check(t, err)
	log := withAuditLog(t, learner, "writes")
	startDaemon(t, learner)
	put := func(key string) {
		kv := pb.NewKVClient(dialOnce(t, learner))
		t.Log(errOf(kv.Put(bounded(t), &pb.PutRequest{Key: []byte(key)}, grpc.WaitForReady(true))))
	}
	put("learner")
	log.want(t, `"key":"learner".*not supported for learner`)
	check(t, learner.Stop())
	c.Kill()
	check(t, learner.Spawn())
	put("unready")
	log.want(t, `KV/Put",("keys":.*"unready"}\],)?"result":"Unavailable"`) // a diverted call is not decoded
}

func TestAnUnwritableAuditLogStopsTheStartButNoRequest(t *testing.T) {
	t.Parallel()
	s, missing := terminal{t, nil}, "--audit-log="+filepath.Join(t.TempDir(), "missing", "log")
	s.run(1, "--check-config "+missing, "--audit-log", "missing")
	d := testkit.Member(t, testkit.Sluice(t), missing)
	if err := d.Start(t.Context()); err == nil || !strings.Contains(d.Log(), "--audit-log: ") {
		t.Errorf("start: %v\n%s", err, d.Log())
	}
	d = testkit.StartMember(t, "--audit-log=/dev/full", "--audit-level=writes")
	check(t, errOf(connect(t, "", d).Put(bounded(t), "k", "v")))
	awaitMetric(t, d, "sluice_audit_lines_lost_total", 1)
	s.run(1, "status --endpoint "+d.Client, "of its audit log")
}
