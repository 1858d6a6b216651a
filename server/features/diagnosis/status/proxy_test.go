package status

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"sluice/server/admin"
)

// upstream is the cluster behind a proxy. With the ID 0, it requires authentication.
type upstream struct {
	pb.UnimplementedMaintenanceServer
	cluster uint64
}

func (u upstream) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	if u.cluster == 0 {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	return &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: u.cluster, MemberId: 2}}, nil
}

// proxy serves gRPC and the health of a gRPC proxy, but no route of a member.
func proxy(t *testing.T, cluster uint64, health int) string {
	services := grpc.NewServer()
	pb.RegisterMaintenanceServer(services, upstream{cluster: cluster})
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.ProtoMajor == 2:
			services.ServeHTTP(w, r)
		case strings.HasSuffix(r.URL.Path, "/health"):
			w.WriteHeader(health)
			_, _ = io.WriteString(w, `{"health":"true"}`)
		default:
			http.NotFound(w, r)
		}
	}))
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s.URL
}

func TestAGRPCProxyIsJudgedByTheClusterBehindIt(t *testing.T) {
	member := reporter(t, func() admin.Cluster { return view("1", "a", "b") }) + ","
	for name, test := range map[string]struct{ endpoints, want string }{
		"the same cluster":    {member + proxy(t, 0xc1, http.StatusOK), "OK: "},
		"with authentication": {member + proxy(t, 0, http.StatusOK), "OK: "},
		"another cluster":     {member + proxy(t, 0xc2, http.StatusOK), "belongs to the cluster c2"},
		"no cluster":          {member + proxy(t, 0xc1, http.StatusServiceUnavailable), "fails: "},
		"no member":           {proxy(t, 0xc1, http.StatusOK), "is a gRPC proxy"},
	} {
		code, out := run(t.Context(), "--endpoint", test.endpoints)
		out = strings.ReplaceAll(out, "\n  ", " ")
		if (code == 0) != (test.want == "OK: ") ||
			!strings.Contains(out, test.want) {
			t.Errorf("%s: exit status %d: %s", name, code, out)
		}
	}
}
