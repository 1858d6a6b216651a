package auth

import (
	"bytes"
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/backend"
	"sluice/tests/testkit/buckets"
)

func TestUserStoredWithoutOptionsGainsNone(t *testing.T) {
	m, name := buckets.New(), []byte("old")
	m.Put(backend.AuthUsers, name, encode(&authpb.User{Name: name}))
	if _, err := load(t, m).UserGrantRole(&pb.AuthUserGrantRoleRequest{User: "old", Role: "root"}); err != nil {
		t.Fatal(err)
	}
	want := encode(&authpb.User{Name: name, Roles: []string{"root"}})
	if got := m.Get(backend.AuthUsers, name); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// Old etcd releases stored such permissions. etcd sorts the empty key last, so they cover no key.
func TestStoredPermissionFromTheEmptyKeyGrantsNothing(t *testing.T) {
	m := buckets.New()
	enabled(t, m)
	m.Put(backend.AuthRoles, []byte("r"), encode(&authpb.Role{
		Name: []byte("r"),
		KeyPermission: []*authpb.Permission{
			{PermType: authpb.Permission_WRITE, RangeEnd: []byte{0}},
			{PermType: authpb.Permission_WRITE, Key: []byte("k")},
		},
	}))
	table := load(t, m).Table()
	for key, want := range map[string]error{"a": ErrPermissionDenied, "k": nil} {
		if err := table.CheckPut(table.Known("u"), []byte(key)); !errors.Is(err, want) {
			t.Errorf("put %s: got %v, want %v", key, err, want)
		}
	}
}
