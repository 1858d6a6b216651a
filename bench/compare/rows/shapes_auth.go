package rows

import (
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/load/loop"
)

const root, user, password = "root", "user", "password"

func authShapes() []shape {
	return []shape{
		constant("auth-roles", "put as a user with N roles", 60, manyRoles),
		constant("auth-users", "add N users", 80, addUsers),
		growing("auth-grants", "grant N ranges to one role", 150, grantRanges),
		constant("auth-tokens", "get a key while N tokens are valid", 60, manyTokens),
	}
}

func (s *session) addRole(role string) {
	_, err := s.RoleAdd(s.t, role)
	s.t.Check(err)
}

func (s *session) permit(role, from, end string) {
	_, err := s.RoleGrantPermission(s.t, role, from, end, clientv3.PermissionType(clientv3.PermReadWrite))
	s.t.Check(err)
}

func (s *session) grantRole(name, role string) {
	_, err := s.UserGrantRole(s.t, name, role)
	s.t.Check(err)
}

// addUser adds the user with the given number of roles. The last role covers the shape's keys, and the others one range
// each.
func (s *session) addUser(roles int) {
	_, err := s.UserAdd(s.t, user, password)
	s.t.Check(err)
	role := func(i int) string { return fmt.Sprintf("role-%06d", i) }
	// The roles are granted last, because every change costs etcd as much as its users have roles.
	s.t.Parallel(shapeClients, roles, func(i int) {
		from := fmt.Sprintf("/other/%06d/", i)
		if i == roles-1 {
			from = shapePrefix
		}
		s.addRole(role(i))
		s.permit(role(i), from, clientv3.GetPrefixRangeEnd(from))
	})
	s.t.Parallel(shapeClients, roles, func(i int) { s.grantRole(user, role(i)) })
}

// logIn enables authentication, and replaces the session's client by one of the named user.
func (s *session) logIn(name string) {
	_, err := s.UserAdd(s.t, root, password)
	s.t.Check(err)
	s.grantRole(root, root)
	_, err = s.AuthEnable(s.t)
	s.t.Check(err)
	_ = s.Close() // all its calls have returned
	s.Client, err = clientv3.New(clientv3.Config{
		Context: s.t, Endpoints: s.Endpoints(), Username: name, Password: password, Logger: zap.NewNop(),
	})
	s.t.Check(err)
	s.t.CloseAtEnd(s.Client)
}

func manyRoles(s *session, n int) {
	s.addUser(n)
	s.logIn(user)
	s.repeat(shapeClients, s.write)
}

func addUsers(s *session, n int) {
	s.measureAll(shapeClients, n, 1, func(i int) {
		_, err := s.UserAddWithOptions(s.t, fmt.Sprint(user, i), "", &clientv3.UserAddOptions{NoPassword: true})
		s.t.Check(err)
	})
}

// grantRanges grows because a role is stored as one record.
func grantRanges(s *session, n int) {
	s.addRole("role")
	s.measureAll(shapeClients, n, 1, func(i int) {
		from := nth(loop.Scatter(i, n))
		s.permit("role", from, from+"z")
	})
}

func manyTokens(s *session, n int) {
	s.logIn(root)
	s.t.Parallel(4, n, func(int) {
		_, err := s.Authenticate(s.t, root, password)
		s.t.Check(err)
	})
	s.repeat(shapeClients, s.list(0, ""))
}
