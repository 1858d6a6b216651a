//go:build integration || long

package archive

import (
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// addLeasesAndUsers enables authentication. The user app may write only below app/.
func (w *world) addLeasesAndUsers() (kept, revoked clientv3.LeaseID) {
	c, ctx := w.connect("", w.cluster.Members[0]), w.bounded()
	for _, id := range []*clientv3.LeaseID{&kept, &revoked} {
		lease, err := c.Grant(ctx, 7200)
		w.check(err)
		*id = lease.ID
		w.check(errOf(c.Put(ctx, fmt.Sprint("leased/", *id), "v", clientv3.WithLease(*id))))
	}
	w.check(errOf(c.Revoke(ctx, revoked)))
	for _, name := range []string{"root", "app", "gone"} {
		w.check(errOf(c.UserAdd(ctx, name, password)))
		w.check(errOf(c.RoleAdd(ctx, name)))
		w.check(errOf(c.UserGrantRole(ctx, name, name)))
	}
	w.check(errOf(c.UserDelete(ctx, "gone")))
	w.check(errOf(c.RoleDelete(ctx, "gone")))
	w.check(errOf(c.RoleGrantPermission(ctx, "app", "app/", "app0", clientv3.PermissionType(clientv3.PermWrite))))
	w.check(errOf(c.AuthEnable(ctx)))
	return kept, revoked
}
