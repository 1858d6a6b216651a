package life

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
)

// verify compares the hash of each member with the one that was computed from the dataset.
func (t *trial) verify(ctx context.Context) error {
	began, all := time.Now(), t.cluster.Members
	err := t.whileAlive(ctx, func(ctx context.Context) error {
		return loop.Parallel(ctx, len(all), len(all), func(ctx context.Context, i int) error {
			hash, err := hashKV(ctx, all[i], t.data.last())
			if err == nil && hash != t.hash {
				err = fmt.Errorf("HASH MISMATCH: member %s has %d, want %d", all[i].Name, hash, t.hash)
			}
			return launch.Explain(all[i], err)
		})
	})
	if err != nil {
		return fmt.Errorf("hash: %w (%d kills for lack of memory so far)", err, t.kills())
	}
	where := ""
	if t.learner != nil {
		where = " on the leader and the learner"
	}
	t.notef("hash agrees%s (%.1f s)", where, time.Since(began).Seconds())
	return nil
}

func hashKV(ctx context.Context, d *process.Daemon, revision int64) (uint32, error) {
	conn, err := dial(d)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }() // the call has returned
	resp, err := pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
	if errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) {
		return peerHashKV(ctx, d, revision)
	}
	return resp.GetHash(), err
}

// peerHashKV requests the hash as a leader's corruption check does, which a learner allows.
func peerHashKV(ctx context.Context, d *process.Daemon, revision int64) (uint32, error) {
	body := strings.NewReader(fmt.Sprintf(`{"revision":%d}`, revision))
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.Peer+"/members/hashkv", body)
	if err != nil {
		return 0, err
	}
	req.Close = true // the client is not used again
	resp, err := d.HTTP().Do(req)
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	var result struct{ Hash uint32 }
	err = json.NewDecoder(resp.Body).Decode(&result)
	return result.Hash, err
}
