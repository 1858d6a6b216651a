package status

import (
	"context"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/text"
	"sluice/server/admin/adminclient"
)

// isWorkingProxy reports whether the endpoint is a gRPC proxy that can read from its cluster.
func isWorkingProxy(ctx context.Context, client *adminclient.Client) bool {
	got, err := adminclient.Send[struct{ Health string }](ctx, client.Used, http.MethodGet, "/proxy/health", nil)
	return err == nil && got.Health == "true"
}

// behindProxy returns the IDs of the member that a gRPC proxy forwards to. It does not log in, so they are empty if
// authentication is enabled.
func behindProxy(ctx context.Context, client *adminclient.Client) (cluster, member string) {
	conn, err := client.Used.Dial()
	if err != nil {
		return "", ""
	}
	defer func() { _ = conn.Close() }()
	status, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil || status.GetHeader().GetClusterId() == 0 {
		return "", ""
	}
	return text.Hex(status.Header.ClusterId), text.Hex(status.Header.MemberId)
}
