package auth

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit/buckets"
)

func TestPrincipalEndsWithItsUser(t *testing.T) {
	replace := func(s *Store) {
		must[*pb.AuthUserDeleteResponse](t)(s.UserDelete(&pb.AuthUserDeleteRequest{Name: "u"}))
		must[*pb.AuthUserAddResponse](t)(s.UserAdd(&pb.AuthUserAddRequest{Name: "u", HashedPassword: "eQ=="}))
		must[*pb.AuthUserGrantRoleResponse](t)(s.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: "u", Role: "r"}))
	}
	changePassword := func(s *Store) {
		request := &pb.AuthUserChangePasswordRequest{Name: "u", HashedPassword: "eQ=="}
		must[*pb.AuthUserChangePasswordResponse](t)(s.UserChangePassword(request))
	}
	for name, c := range map[string]struct {
		change              func(*Store)
		applied, bySnapshot error
	}{
		"another permission": {func(s *Store) { grant(t, s, "r", authpb.Permission_READ, "x", "") }, nil, nil},
		"new password":       {changePassword, nil, ErrInvalidToken},
		"replaced":           {replace, ErrInvalidToken, ErrInvalidToken},
	} {
		m := buckets.New()
		s := enabled(t, m)
		grant(t, s, "r", authpb.Permission_READ, "k", "")
		before := s.Table()
		c.change(s)
		installed := load(t, m)
		installed.Succeed(before)
		for table, want := range map[*Table]error{s.Table(): c.applied, installed.Table(): c.bySnapshot} {
			byToken := table.RecheckRange(before.LoggedIn("u"), []byte("k"), nil)
			byCertificate := table.RecheckRange(Principal{Name: "u"}, []byte("k"), nil)
			if !errors.Is(byToken, want) || byCertificate != nil {
				t.Errorf("%s: got %v by token and %v by certificate, want %v and nil", name, byToken, byCertificate, want)
			}
		}
	}
}

func TestLoginEndsWithItsPasswordAlsoAfterARestart(t *testing.T) {
	m := buckets.New()
	s := enabled(t, m)
	old := s.Table().Known("u")
	request := &pb.AuthUserChangePasswordRequest{Name: "u", HashedPassword: "eQ=="}
	must[*pb.AuthUserChangePasswordResponse](t)(s.UserChangePassword(request))
	current, signedElsewhere := s.Table().Known("u"), Identity{User: "u", Revision: 1}
	for _, table := range []*Table{s.Table(), load(t, m).Table()} {
		for who, want := range map[Identity]error{old: ErrOldRevision, current: nil, signedElsewhere: nil} {
			err := table.CheckLogin(who)
			if !errors.Is(err, want) {
				t.Errorf("%+v: got %v, want %v", who, err, want)
			}
		}
	}
}
