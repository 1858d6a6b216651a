package auth

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit/buckets"
)

func TestPermissionsOfManyRolesAddUpAndFollowChanges(t *testing.T) {
	for _, roles := range []int{rolesUnmergedMax - 1, rolesUnmergedMax, 100} {
		s := enabled(t, buckets.New())
		key := func(i int) string { return fmt.Sprintf("k%03d", i) }
		for i := range roles {
			must[*pb.AuthRoleAddResponse](t)(s.RoleAdd(&pb.AuthRoleAddRequest{Name: key(i)}))
			grant(t, s, key(i), authpb.Permission_READ, key(i), key(i+1))
			must[*pb.AuthUserGrantRoleResponse](t)(s.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: "u", Role: key(i)}))
		}
		mayRead := func(table *Table, from, to int) bool {
			return table.CheckRange(table.Known("u"), []byte(key(from)), []byte(key(to))) == nil
		}
		before := s.Table()
		if !mayRead(before, 0, roles) || mayRead(before, 0, roles+1) {
			t.Errorf("%d roles: the readable range is not their union", roles)
		}
		if before.CheckPut(before.Known("u"), []byte(key(1))) == nil {
			t.Errorf("%d roles: read permission allows a put", roles)
		}

		must[*pb.AuthRoleDeleteResponse](t)(s.RoleDelete(&pb.AuthRoleDeleteRequest{Role: key(3)}))
		if mayRead(s.Table(), 0, roles) || !mayRead(s.Table(), 4, roles) || !mayRead(before, 0, roles) {
			t.Errorf("%d roles: deleting one must remove its range, in the new table only", roles)
		}

		must[*pb.AuthUserGrantRoleResponse](t)(s.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: "u", Role: "root"}))
		if !mayRead(s.Table(), 0, roles+1) {
			t.Errorf("%d roles: root is refused", roles)
		}
	}
}

func TestMergedRolesRetainOnlyTheirUnion(t *testing.T) {
	const roles = 100
	s := enabled(t, buckets.New())
	for i := range roles {
		name := fmt.Sprint("role", i)
		must[*pb.AuthRoleAddResponse](t)(s.RoleAdd(&pb.AuthRoleAddRequest{Name: name}))
		grant(t, s, name, authpb.Permission_READ, "a", "z")
		must[*pb.AuthUserGrantRoleResponse](t)(s.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: "u", Role: name}))
	}
	table := s.Table()
	if err := table.CheckRange(table.Known("u"), []byte("a"), []byte("z")); err != nil || len(table.cache.merged) != 1 {
		t.Fatalf("%d cached unions: %v", len(table.cache.merged), err)
	}
	for _, m := range table.cache.merged {
		if cap(m.ranges) > 2*len(m.ranges) {
			t.Errorf("a union of %d ranges retains %d", len(m.ranges), cap(m.ranges))
		}
	}
}
