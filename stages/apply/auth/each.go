package auth

// NextKey returns the first key of a set that is not below from, or false if there is none.
type NextKey func(from string) (key string, ok bool)

// CheckPutEach is CheckPut for every key of a set. Its cost grows with the permitted ranges that hold the keys, not
// with the number of keys.
func (t *Table) CheckPutEach(who Identity, next NextKey) error {
	return t.checkEach(who, next, writeAccess)
}

// CheckRangeEach is CheckPutEach for reading.
func (t *Table) CheckRangeEach(who Identity, next NextKey) error {
	return t.checkEach(who, next, readAccess)
}

func (t *Table) checkEach(who Identity, next NextKey, a access) error {
	if !t.enabled {
		return nil
	}
	for key, ok := next(""); ok; {
		if err := t.check(who, []byte(key), nil, a); err != nil {
			return err
		}
		u, _ := t.user(who.User) // check has found it
		end := t.permittedUntil(u, a, []byte(key))
		if end == nil {
			return nil
		}
		key, ok = next(string(end))
	}
	return nil
}

// permittedUntil returns the end of a range that starts at key, to which u has access a. u must have access to key.
// nil is no end.
func (t *Table) permittedUntil(u *user, a access, key []byte) []byte {
	sets, root, degenerate := t.rangesOf(u, a, make([][]interval, 0, rolesUnmergedMax))
	if root {
		return nil
	}
	end := intervalOf(key, nil).end
	if degenerate {
		return end // only treePermits can tell, key by key
	}
	for _, set := range sets {
		if i, ok := holding(set, key); ok && endBelow(end, i.end) {
			end = i.end
		}
	}
	return end
}
