package distance

import (
	"context"
	"fmt"
	"time"

	"sluice/bench/compare/controlplane"
)

func measureKubernetes(ctx context.Context, s *session) error {
	return controlplane.WithAPIServer(ctx, s.cluster.Dir, s.followerDaemon, func(send controlplane.Sender) error {
		const configMaps = "/api/v1/namespaces/kube-system/configmaps"
		created := 0
		return s.timeCalls(ctx, 51, 15*time.Millisecond, call{name: "creating an object", do: func(ctx context.Context) error {
			created++
			return send(ctx, "POST", configMaps, fmt.Sprintf(`{"metadata":{"name":"c%d"},"data":{"k":%q}}`, created, value))
		}}, call{name: "reading one from the store", do: func(ctx context.Context) error {
			return send(ctx, "GET", configMaps+"/c1", "") // without a resourceVersion, it bypasses the cache
		}})
	})
}
