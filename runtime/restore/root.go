package restore

import (
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
)

const root = "root" // the user and the role

// rootUser is the initial password of a cluster.
type rootUser struct {
	hash  string
	reset bool // replace a restored root's password
	kept  bool // enableAuth has not used the hash
}

// enableAuth does what etcdctl user add root and etcdctl auth enable would. A restored root keeps its password, unless
// it has none and enabling authentication would therefore lock everybody out.
func (r *rootUser) enableAuth(b *buckets) error {
	store, err := auth.Load(b, b, auth.NewSimpleTokens(time.Minute, time.Now))
	if err != nil {
		return err
	}
	var stored authpb.User
	if err := proto.Unmarshal(b.Get(backend.AuthUsers, []byte(root)), &stored); err != nil {
		return err
	}
	enabled := store.Table().Enabled()
	r.kept = !r.reset && (enabled || len(stored.Password) > 0)
	if r.kept && enabled {
		return nil
	}
	if !r.kept {
		if err := r.replace(store); err != nil {
			return err
		}
	}
	if _, err = store.RoleAdd(&pb.AuthRoleAddRequest{Name: root}); err != nil && !errors.Is(err, auth.ErrRoleAlreadyExists) {
		return err
	}
	for _, role := range append(stored.Roles, root) {
		if _, err := store.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: root, Role: role}); err != nil {
			return err
		}
	}
	_, err = store.Enable()
	return err
}

// replace adds root anew, because a user that was added without a password cannot get one.
func (r *rootUser) replace(store *auth.Store) error {
	if store.Table().HasUser(root) {
		store.Disable()
		if _, err := store.UserDelete(&pb.AuthUserDeleteRequest{Name: root}); err != nil {
			return err
		}
	}
	_, err := store.UserAdd(&pb.AuthUserAddRequest{Name: root, HashedPassword: r.hash})
	return err
}
