package apply

import (
	"errors"
	"testing"

	"sluice/stages/apply/auth"
	"sluice/tests/testkit/buckets"
)

// countedLease is a lease with one key that counts how often its keys are listed.
type countedLease struct{ listed int }

func (l *countedLease) Keys(_ int64, fn func(string) bool) {
	l.listed++
	fn("k")
}

func TestRootRoleSkipsTheKeysOfALease(t *testing.T) {
	b := newBench(t, buckets.New(), 0, 0)
	for _, entry := range []string{
		`auth_user_add:{name:"root"}`, `auth_user_grant_role:{user:"root" role:"root"}`,
		`auth_user_add:{name:"admin"}`, `auth_user_grant_role:{user:"admin" role:"root"}`,
		`auth_user_add:{name:"u"}`, `auth_enable:{}`,
	} {
		b.command(t, entry)
	}
	for user, want := range map[string]error{"root": nil, "admin": nil, "u": auth.ErrOldRevision} {
		var lease countedLease
		err := MayLease(b.core.auth.Table(), &lease, 1, auth.Identity{User: user, Revision: 1})
		if !errors.Is(err, want) || want == nil && lease.listed > 0 {
			t.Errorf("%s: got %v after listing the keys %d times, want %v", user, err, lease.listed, want)
		}
	}
}
