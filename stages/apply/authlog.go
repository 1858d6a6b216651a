package apply

import (
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/stages/apply/auth"
	"sluice/stages/wire"
)

// logAuth logs what a request has done to users and roles, or why it was refused. before and after are the tables
// around it. The messages, levels and fields are etcd's, because alerts match on them.
func logAuth(log *zap.Logger, r *wire.Request, before, after *auth.Table, err error) {
	switch {
	case errors.Is(err, auth.ErrInvalidManagement):
		logRootProtected(log, r.Other)
	case errors.Is(err, auth.ErrOldRevision):
		log.Warn("request auth revision is less than current node auth revision",
			zap.Uint64("current node auth revision", before.Revision()), zap.Uint64("request auth revision", r.AuthRevision),
			clipped("request key", firstKey(wire.RequestOp{Put: r.Put, Delete: r.DeleteRange, Txn: r.Txn})),
			zap.Error(err))
	case errors.Is(err, auth.ErrPermissionDenied) && !before.HasUser(r.Username):
		log.Error("cannot find a user for permission check", clipped("user-name", r.Username))
	case errors.Is(err, auth.ErrUserNotFound) && r.Other.GetAuthRoleGet() != nil:
		log.Warn("'has-role' requested for non-existing user",
			clipped("user-name", r.Username), clipped("role-name", r.Other.AuthRoleGet.Role))
	case err == nil:
		logUserChange(log, r.Other, before, after)
		logRoleChange(log, r.Other)
	}
}

// clipped is the field for a key or name.
func clipped[T string | []byte](field string, name T) zap.Field {
	return zap.String(field, text.Clip(name))
}

// firstKey returns the key whose permission is checked first, or nil.
func firstKey(op wire.RequestOp) []byte {
	switch {
	case op.Range != nil:
		return op.Range.Key
	case op.Put != nil:
		return op.Put.Key
	case op.Delete != nil:
		return op.Delete.Key
	case op.Txn == nil:
		return nil
	case len(op.Txn.Compare) > 0:
		return op.Txn.Compare[0].Key
	}
	for _, inner := range slices.Concat(op.Txn.Success, op.Txn.Failure) {
		if key := firstKey(inner); key != nil {
			return key
		}
	}
	return nil
}

func logRootProtected(log *zap.Logger, r *pb.InternalRaftRequest) {
	switch {
	case r.AuthUserDelete != nil:
		log.Error("cannot delete 'root' user", clipped("user-name", r.AuthUserDelete.Name))
	case r.AuthUserRevokeRole != nil:
		log.Error("'root' user cannot revoke 'root' role",
			clipped("user-name", r.AuthUserRevokeRole.Name), clipped("role-name", r.AuthUserRevokeRole.Role))
	case r.AuthRoleDelete != nil:
		log.Error("cannot delete 'root' role", clipped("role-name", r.AuthRoleDelete.Role))
	}
}

func logUserChange(log *zap.Logger, r *pb.InternalRaftRequest, before, after *auth.Table) {
	user := func(name string) zap.Field { return clipped("user-name", name) }
	roles := func(field string, t *auth.Table, name string) zap.Field {
		list, _ := t.UserRoles(name) // the request has succeeded, so the user exists
		for i := range list {
			list[i] = text.Clip(list[i])
		}
		return zap.Strings(field, list)
	}
	switch {
	case r.AuthEnable != nil && before.Enabled():
		log.Info("authentication is already enabled; ignored auth enable request")
	case r.AuthEnable != nil:
		log.Info("enabled authentication")
	case r.AuthDisable != nil && before.Enabled():
		log.Info("disabled authentication")
	case r.AuthUserAdd != nil:
		log.Info("added a user", user(r.AuthUserAdd.Name))
	case r.AuthUserDelete != nil:
		name := r.AuthUserDelete.Name
		log.Info("deleted a user", user(name), roles("user-roles", before, name))
	case r.AuthUserChangePassword != nil:
		name := r.AuthUserChangePassword.Name
		log.Info("changed a password of a user", user(name), roles("user-roles", after, name))
	case r.AuthUserGrantRole != nil && before.Revision() == after.Revision():
		g := r.AuthUserGrantRole
		log.Warn("ignored grant role request to a user",
			user(g.User), roles("user-roles", after, g.User), clipped("duplicate-role-name", g.Role))
	case r.AuthUserGrantRole != nil:
		g := r.AuthUserGrantRole
		log.Info("granted a role to a user",
			user(g.User), roles("user-roles", after, g.User), clipped("added-role-name", g.Role))
	case r.AuthUserRevokeRole != nil:
		g := r.AuthUserRevokeRole
		log.Info("revoked a role from a user", user(g.Name), roles("old-user-roles", before, g.Name),
			roles("new-user-roles", after, g.Name), clipped("revoked-role-name", g.Role))
	}
}

func logRoleChange(log *zap.Logger, r *pb.InternalRaftRequest) {
	switch {
	case r.AuthRoleAdd != nil:
		log.Info("created a role", clipped("role-name", r.AuthRoleAdd.Name))
	case r.AuthRoleDelete != nil:
		log.Info("deleted a role", clipped("role-name", r.AuthRoleDelete.Role))
	case r.AuthRoleGrantPermission != nil: // etcd calls the role a user here
		g := r.AuthRoleGrantPermission
		log.Info("granted/updated a permission to a user",
			clipped("user-name", g.Name), zap.Stringer("permission-name", g.Perm.GetPermType()),
			clipped("key", g.Perm.GetKey()), clipped("range-end", g.Perm.GetRangeEnd()))
	case r.AuthRoleRevokePermission != nil:
		g := r.AuthRoleRevokePermission
		log.Info("revoked a permission on range",
			clipped("role-name", g.Role), clipped("key", g.Key), clipped("range-end", g.RangeEnd))
	}
}
