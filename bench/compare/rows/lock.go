package rows

import (
	"context"
	"math/rand/v2"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/server/rpc/lockpb"
)

// lockCell has one client take a free lock with the first lease of grant, and release it.
func lockCell(s Settings) Cell {
	call := func(ctx context.Context, c *clientv3.Client, _ *rand.Rand) error {
		locks := lockpb.NewLockClient(c.ActiveConnection())
		held, err := locks.Lock(ctx, &lockpb.LockRequest{Name: []byte("/lock"), Lease: leaseID(0)})
		if err != nil {
			return err
		}
		_, err = locks.Unlock(ctx, &lockpb.UnlockRequest{Key: held.Key})
		return err
	}
	one := traffic{conns: 1, clients: 1, stock: call}
	return one.cell(s, "lock and unlock", "lock and unlock", P50).long()
}
