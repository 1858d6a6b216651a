package shapes

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/load/loop"
)

const (
	root     = "root"
	user     = "user"
	password = "password"

	readWrite = clientv3.PermissionType(clientv3.PermReadWrite)
)

func authShapes() []shape {
	return []shape{
		constant("auth-roles", "put as a user with N roles", 60, manyRoles),
		constant("auth-users", "add N users", 80, addUsers),
		growing("auth-grants", "grant N ranges to one role", 150, grantRanges),
		constant("auth-tokens", "get a key while N tokens are valid", 60, manyTokens),
	}
}

// addUser adds a user with the given number of roles. The last role covers prefix, and the others one range each.
func (s *session) addUser(ctx context.Context, name string, roles int) error {
	if _, err := s.UserAdd(ctx, name, password); err != nil {
		return err
	}
	role := func(i int) string { return fmt.Sprintf("role-%06d", i) }
	// The roles are granted last, because every change costs etcd as much as its users have roles.
	err := loop.Parallel(ctx, clients, roles, func(ctx context.Context, i int) error {
		from := fmt.Sprintf("/other/%06d/", i)
		if i == roles-1 {
			from = prefix
		}
		if _, err := s.RoleAdd(ctx, role(i)); err != nil {
			return err
		}
		_, err := s.RoleGrantPermission(ctx, role(i), from, clientv3.GetPrefixRangeEnd(from), readWrite)
		return err
	})
	if err != nil {
		return err
	}
	return loop.Parallel(ctx, clients, roles, func(ctx context.Context, i int) error {
		_, err := s.UserGrantRole(ctx, name, role(i))
		return err
	})
}

// logIn enables authentication, and replaces the session's client by one of the named user.
func (s *session) logIn(ctx context.Context, name string) error {
	if _, err := s.UserAdd(ctx, root, password); err != nil {
		return err
	}
	if _, err := s.UserGrantRole(ctx, root, root); err != nil {
		return err
	}
	if _, err := s.AuthEnable(ctx); err != nil {
		return err
	}
	c, err := clientv3.New(clientv3.Config{
		Context: ctx, Endpoints: s.Endpoints(), Username: name, Password: password, Logger: zap.NewNop(),
	})
	if err != nil {
		return err
	}
	_ = s.Close() // all its calls have returned
	s.Client = c
	return nil
}

func manyRoles(ctx context.Context, s *session, n int) error {
	if err := s.addUser(ctx, user, n); err != nil {
		return err
	}
	if err := s.logIn(ctx, user); err != nil {
		return err
	}
	return s.repeat(ctx, clients, s.put(key))
}

func addUsers(ctx context.Context, s *session, n int) error {
	return s.measureAll(ctx, n, func(ctx context.Context, i int) error {
		_, err := s.UserAddWithOptions(ctx, fmt.Sprint(user, i), "", &clientv3.UserAddOptions{NoPassword: true})
		return err
	})
}

// grantRanges grows because a role is stored as one record.
func grantRanges(ctx context.Context, s *session, n int) error {
	if _, err := s.RoleAdd(ctx, "role"); err != nil {
		return err
	}
	return s.measureAll(ctx, n, func(ctx context.Context, i int) error {
		from := key(loop.Scatter(i, n))
		_, err := s.RoleGrantPermission(ctx, "role", from, from+"z", readWrite)
		return err
	})
}

func manyTokens(ctx context.Context, s *session, n int) error {
	if err := s.logIn(ctx, root); err != nil {
		return err
	}
	err := loop.Parallel(ctx, 4, n, func(ctx context.Context, _ int) error {
		_, err := s.Authenticate(ctx, root, password)
		return err
	})
	if err != nil {
		return err
	}
	return s.repeat(ctx, clients, s.list(0, ""))
}
