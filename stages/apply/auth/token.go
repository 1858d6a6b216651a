package auth

import (
	"hash/maphash"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Tokens issues tokens and says who they belong to: the point where a kind of token is plugged in. Issue,
// Forget and Clear are called by apply; the others by any goroutine.
type Tokens interface {
	// Issue returns the token for a login of name, on every member. prefix is the random text that the proposer put
	// into the entry, index the entry's place in the log.
	Issue(name string, revision uint64, prefix string, index uint64) (string, error)
	// Finish returns the token that the client gets, on the member that it has asked: issued is what Issue returned,
	// revision that of the table by which the password was checked.
	Finish(name string, revision uint64, issued string) (string, error)
	// Resolve says who the token belongs to, and renews it.
	Resolve(t *Table, token string) (Identity, bool)
	// Awaited returns the index of the entry that may have issued a token which Resolve does not know: whoever
	// resolves it waits until this member has applied that. ok is false for a token that is invalid at once.
	Awaited(token string) (index uint64, ok bool)
	// Forget makes the tokens of a user invalid.
	Forget(name string)
	// Clear makes all tokens invalid.
	Clear()
}

const tokenShards = 64

// SimpleTokens are random words in a table. A token lives for the TTL after its last use on this member, or
// after the login. See replayed.go for a login that is applied late.
type SimpleTokens struct {
	ttl    time.Duration    // fixed at NewSimpleTokens
	now    func() time.Time // likewise
	seed   maphash.Seed
	shards [tokenShards]tokenShard
}

// tokenShard is written by apply and by whoever uses a token; the mutex is held for a map access.
type tokenShard struct {
	mu     sync.Mutex
	tokens map[string]simpleToken
	sweep  time.Time // of the last removal of expired tokens
}

type simpleToken struct {
	user    string
	expires time.Time
	kept    time.Time // until then it stays in the table, even if it has expired
}

// NewSimpleTokens makes an empty table. now is the clock by which tokens expire.
func NewSimpleTokens(ttl time.Duration, now func() time.Time) *SimpleTokens {
	s := &SimpleTokens{ttl: ttl, now: now, seed: maphash.MakeSeed()}
	for i := range s.shards {
		s.shards[i].tokens = map[string]simpleToken{}
	}
	return s
}

func (s *SimpleTokens) shard(token string) *tokenShard {
	return &s.shards[maphash.String(s.seed, token)%tokenShards]
}

// Issue returns prefix and index joined by a dot, as every Sluice member does for the same entry.
func (s *SimpleTokens) Issue(name string, _ uint64, prefix string, index uint64) (string, error) {
	return s.issue(name, prefix, index, 0), nil
}

// issue adds the token of a login that happened age ago.
func (s *SimpleTokens) issue(name, prefix string, index uint64, age time.Duration) string {
	token := prefix + "." + strconv.FormatUint(index, 10)
	now := s.now()
	sh := s.shard(token)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if now.Sub(sh.sweep) > s.ttl { // expired tokens go when new ones come, so nobody has to tick
		sh.sweep = now
		for k, v := range sh.tokens {
			if now.After(v.kept) {
				delete(sh.tokens, k)
			}
		}
	}
	sh.tokens[token] = simpleToken{user: name, expires: now.Add(s.ttl - age), kept: now.Add(s.ttl)}
	return token
}

// Finish returns what was issued. On this member, the token lives from now, however long the login has taken.
func (s *SimpleTokens) Finish(_ string, _ uint64, issued string) (string, error) {
	s.Confirm(issued)
	return issued, nil
}

// Resolve returns the token's user with the auth revision of t, the table at the request's arrival. A token that
// this member has not yet seen issued is unknown: see Awaited.
func (s *SimpleTokens) Resolve(t *Table, token string) (Identity, bool) {
	now := s.now()
	sh := s.shard(token)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	tok, ok := sh.tokens[token]
	if !ok || now.After(tok.expires) {
		return Identity{}, false
	}
	tok.expires = now.Add(s.ttl)
	tok.kept = tok.expires
	sh.tokens[token] = tok
	return Identity{tok.user, t.revision}, true
}

// Forget makes the tokens of a user invalid.
func (s *SimpleTokens) Forget(name string) {
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		for k, v := range sh.tokens {
			if v.user == name {
				delete(sh.tokens, k)
			}
		}
		sh.mu.Unlock()
	}
}

// Clear makes all tokens invalid.
func (s *SimpleTokens) Clear() {
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		clear(sh.tokens)
		sh.mu.Unlock()
	}
}

// Awaited returns the log index in a token; a token of another form has none.
//
// Rule: contract/client-api.md section 9.6.
func (s *SimpleTokens) Awaited(token string) (index uint64, ok bool) {
	_, number, found := strings.Cut(token, ".")
	if !found {
		return 0, false
	}
	index, err := strconv.ParseUint(number, 10, 64)
	return index, err == nil
}

// NoTokens lets nobody log in, and knows no token: that is --auth-token without a value. Clients may still be known by
// their certificates.
type NoTokens struct{}

// Issue returns ErrFailed.
func (NoTokens) Issue(string, uint64, string, uint64) (string, error) { return "", ErrFailed }

// Finish returns ErrFailed.
func (NoTokens) Finish(string, uint64, string) (string, error) { return "", ErrFailed }

// Resolve knows nobody.
func (NoTokens) Resolve(*Table, string) (Identity, bool) { return Identity{}, false }

// Awaited says that no token becomes valid later.
func (NoTokens) Awaited(string) (index uint64, ok bool) { return 0, false }

// Forget has nothing to do.
func (NoTokens) Forget(string) {}

// Clear has nothing to do.
func (NoTokens) Clear() {}
