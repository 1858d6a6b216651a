package auth

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/backend"
	"sluice/tests/testkit/buckets"
)

// keySet is sorted keys that count their lookups.
type keySet struct {
	keys    []string
	lookups int
}

func (s *keySet) next(from string) (string, bool) {
	s.lookups++
	if i, _ := slices.BinarySearch(s.keys, from); i < len(s.keys) {
		return s.keys[i], true
	}
	return "", false
}

func TestCheckingASetSkipsTheKeysOfAPermittedRange(t *testing.T) {
	s := enabled(t, buckets.New())
	grant(t, s, "r", authpb.Permission_WRITE, "a", "b")
	grant(t, s, "r", authpb.Permission_WRITE, "c", "\x00")
	var set keySet
	for i := range 2000 {
		set.keys = append(set.keys, fmt.Sprintf("%c%04d", "ac"[i/1000], i))
	}
	if err := s.Table().CheckPutEach(s.Table().Known("u"), set.next); err != nil || set.lookups != 2 {
		t.Errorf("got %v after %d lookups, want one for each of the two ranges", err, set.lookups)
	}
}

// randomPermissions gives the user u up to a dozen roles. Now and then one has a permission of an old etcd release.
func randomPermissions(t *testing.T, random *rand.Rand, key func() string) *Table {
	m := buckets.New()
	s := enabled(t, m)
	for i := range random.IntN(13) {
		role := fmt.Sprint("role", i)
		must[*pb.AuthRoleAddResponse](t)(s.RoleAdd(&pb.AuthRoleAddRequest{Name: role}))
		must[*pb.AuthUserGrantRoleResponse](t)(s.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: "u", Role: role}))
		from, to := key(), key()
		if to <= from {
			to = []string{"", "\x00"}[random.IntN(2)]
		}
		grant(t, s, role, authpb.Permission_Type(random.IntN(3)), from, to)
	}
	if random.IntN(4) == 0 {
		legacy := []*authpb.Permission{{PermType: authpb.Permission_READWRITE, RangeEnd: []byte(key())}}
		m.Put(backend.AuthRoles, []byte("r"), encode(&authpb.Role{Name: []byte("r"), KeyPermission: legacy}))
	}
	return load(t, m).Table()
}

func TestCheckingASetAgreesWithCheckingEachKey(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	key := func() string { return string(rune('a'+random.IntN(8))) + []string{"", "\x00", "x"}[random.IntN(3)] }
	outcomes := map[error]int{}
	for range 200 {
		table := randomPermissions(t, random, key)
		for _, who := range []Identity{table.Known("u"), table.Known("u"), table.Root(), {"u", 1}, {}} {
			var set keySet
			for range random.IntN(6) {
				set.keys = append(set.keys, key())
			}
			slices.Sort(set.keys)
			var write, read error
			for _, k := range set.keys {
				write = cmp.Or(write, table.CheckPut(who, []byte(k)))
				read = cmp.Or(read, table.CheckRange(who, []byte(k), nil))
			}
			gotWrite, gotRead := table.CheckPutEach(who, set.next), table.CheckRangeEach(who, set.next)
			if !errors.Is(gotWrite, write) || !errors.Is(gotRead, read) {
				t.Fatalf("%v, %q: got %v and %v, want %v and %v", who, set.keys, gotWrite, gotRead, write, read)
			}
			outcomes[write]++
		}
	}
	if len(outcomes) != 4 {
		t.Errorf("the outcomes were %v, want success and all three errors", outcomes)
	}
}
