package proxy

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestLeasingCacheBypassesNoPermission(t *testing.T) {
	_, address := startProxy(t, startMember(t), func(o *options) { o.leasing = "leasing/" })
	anonymous, ctx := connect(t, address), patient(t)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put(t, anonymous, "k", "public")
	must(anonymous.Get(ctx, "k")) // fills the cache
	must(anonymous.UserAdd(ctx, "root", "root"))
	must(anonymous.UserAdd(ctx, "other", "other"))
	must(anonymous.UserGrantRole(ctx, "root", "root"))
	must(anonymous.AuthEnable(ctx))
	root := connectAs(t, address, "root")
	put(t, root, "k", "secret")

	isSecret := clientv3.Compare(clientv3.Value("k"), "=", "secret")
	for want, c := range map[error]*clientv3.Client{
		rpctypes.ErrUserEmpty: anonymous, rpctypes.ErrPermissionDenied: connectAs(t, address, "other"),
	} {
		for name, op := range map[string]clientv3.Op{
			"read":        clientv3.OpGet("k"),
			"transaction": clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpGet("k")}, nil),
			"comparison":  clientv3.OpTxn([]clientv3.Cmp{isSecret}, nil, nil),
		} {
			_, err := c.Do(ctx, op)
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", name, err, want)
			}
		}
	}
	r, err := root.Txn(ctx).If(isSecret).Then(clientv3.OpGet("k")).Commit()
	if err != nil || !r.Succeeded || r.Header.Revision == 0 || r.Responses[0].GetResponseRange().Count != 1 {
		t.Errorf("root's transaction: got %v, %v, want the key", r, err)
	}
}
