package auth

import "bytes"

// Principal is the caller of a long-lived call. Unlike an Identity, it outlives its token, a password change and
// unrelated changes of users and roles. The zero Principal has no user.
type Principal struct {
	Name string
	// Unchecked says that the call began while authentication was disabled. Name is then empty, or from a certificate.
	Unchecked bool
	created   uint64 // of the user who logged in; 0 if a certificate gave the name, which fits any user of that name
}

// LoggedIn returns the Principal of a caller whose token belongs to the user name in t.
func (t *Table) LoggedIn(name string) Principal {
	p := Principal{Name: name}
	u, ok := t.user(name)
	if ok {
		p.created = u.created
	}
	return p
}

// CheckLogin returns ErrOldRevision if who may have logged in with an earlier password, or as an earlier user of that
// name. The database does not say when a password was set, so a start counts as a change of all. Members therefore
// differ in the result, and apply must not use it.
func (t *Table) CheckLogin(who Identity) error {
	u, ok := t.user(who.User)
	// No login has a revision below 2. Such a token was signed with the key elsewhere, and depends on no password.
	if ok && who.Revision >= 2 && who.Revision < u.renewed {
		return ErrOldRevision
	}
	return nil
}

// Identify returns the identity that p has in t. ErrInvalidToken: p's user was deleted, and another has its name.
func (t *Table) Identify(p Principal) (Identity, error) {
	if !t.enabled || p.Name == "" {
		return Identity{}, nil
	}
	if p.created != 0 && t.HasUser(p.Name) && t.LoggedIn(p.Name).created != p.created {
		return Identity{}, ErrInvalidToken
	}
	return t.Known(p.Name), nil
}

// RecheckRange is CheckRange for a call in progress.
func (t *Table) RecheckRange(p Principal, key, end []byte) error {
	who, err := t.Identify(p)
	if err != nil {
		return err
	}
	return t.CheckRange(who, key, end)
}

// Succeed keeps the principals of before valid in a store that was loaded from a snapshot. Call it before the store's
// table is published. A snapshot does not tell a new password from a new user, so both end a principal.
func (s *Store) Succeed(before *Table) {
	s.table.users.Ascend(func(u *user) bool {
		old, ok := before.user(u.name)
		if ok && bytes.Equal(old.password, u.password) {
			u.created, u.renewed = old.created, old.renewed
		}
		return true
	})
}
