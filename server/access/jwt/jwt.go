// Package jwt makes and checks the tokens of --auth-token=jwt: signed statements of who somebody is and which revision
// of users and roles he was known by. No member remembers them; whoever has the public key can check one, and only who
// has the private key can make one.
//
// Rule: contract/client-api.md section 9.6.
package jwt

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"go.uber.org/zap"

	"sluice/internal/keyfile"
	"sluice/internal/text"
	"sluice/stages/apply/auth"
)

// ErrVerifyOnly answers a login at a member that has the public key only. Clients see this very text.
var ErrVerifyOnly = errors.New("auth: token signing attempted with verify-only key")

// Options are those behind "jwt," in --auth-token, by name.
type Options map[string]string

// Unknown returns the names in o that mean nothing, sorted.
func Unknown(o Options) []string {
	names := slices.Sorted(maps.Keys(o))
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.Contains([]string{"sign-method", "pub-key", "priv-key", "ttl"}, name)
	})
}

const ttlDefault = 5 * time.Minute

// Tokens implements auth.Tokens.
type Tokens struct {
	method jwt.SigningMethod
	ttl    time.Duration
	now    func() time.Time
	parser *jwt.Parser
	log    *zap.Logger

	privatePath, publicPath string // for errors

	mu      sync.RWMutex // guards the rest: many look up, few add, SetKeys replaces
	keys    *keys
	checked map[string]checked
}

// checked is a token whose signature was right.
type checked struct {
	who     auth.Identity
	expires time.Time // zero: never
}

// checkedMax is how many tokens are remembered: to check a signature takes as long as a request does otherwise.
const checkedMax = 4096

// claims are what a token says.
type claims struct {
	Username *string  `json:"username"`
	Revision *float64 `json:"revision"`
	jwt.RegisteredClaims
}

// New reads the keys that o names: sign-method, pub-key, priv-key, ttl. now is the clock by which tokens expire.
func New(o Options, now func() time.Time) (*Tokens, error) {
	t := &Tokens{ttl: ttlDefault, now: now, log: zap.NewNop(), checked: map[string]checked{}}
	if text, ok := o["ttl"]; ok {
		var err error
		if t.ttl, err = time.ParseDuration(text); err != nil {
			return nil, fmt.Errorf("ttl: %w", err)
		}
		if t.ttl <= 0 {
			return nil, fmt.Errorf("ttl must be >0 (set to %s)", text)
		}
	}
	name := o["sign-method"]
	if t.method = jwt.GetSigningMethod(name); t.method == nil || t.method == jwt.SigningMethodNone {
		return nil, fmt.Errorf("invalid sign-method %q", name)
	}
	t.privatePath, t.publicPath = o["priv-key"], o["pub-key"]
	private, err := keyfile.Read(t.privatePath)
	if err != nil {
		return nil, err
	}
	public, err := keyfile.Read(t.publicPath)
	if err != nil {
		return nil, err
	}
	if err := t.SetKeys(private.Data, public.Data); err != nil {
		return nil, err
	}
	t.parser = jwt.NewParser(jwt.WithValidMethods([]string{name}), jwt.WithTimeFunc(now))
	return t, nil
}

// SetLogger makes Resolve log why it rejects a token. Call it before the first use.
func (t *Tokens) SetLogger(log *zap.Logger) { t.log = log }

// SetKeys replaces the keys with the given contents of the priv-key and pub-key files. Tokens that the new keys do not
// verify become invalid at once. On error, the old keys stay in force.
func (t *Tokens) SetKeys(private, public []byte) error {
	loaded, err := load(t.method,
		keyfile.File{Name: t.privatePath, Data: private}, keyfile.File{Name: t.publicPath, Data: public})
	if err == nil {
		err = loaded.checkFIPS()
	}
	if err != nil {
		return fmt.Errorf("keys for %s: %w", t.method.Alg(), err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.keys != nil && t.keys.sign != nil && loaded.sign == nil {
		return fmt.Errorf("priv-key: %w", errNoKey)
	}
	t.keys = &loaded
	clear(t.checked)
	return nil
}

// Issue has nothing to do when a login is applied: Finish signs, on the one member that was asked.
func (t *Tokens) Issue(string, uint64, string, uint64) (string, error) { return "", nil }

// Finish makes the token. ErrVerifyOnly without a private key.
func (t *Tokens) Finish(name string, revision uint64, _ string) (string, error) {
	t.mu.RLock()
	keys := t.keys
	t.mu.RUnlock()
	if keys.sign == nil {
		return "", ErrVerifyOnly
	}
	known := float64(revision)
	token, err := jwt.NewWithClaims(t.method, claims{
		Username: &name, Revision: &known,
		RegisteredClaims: jwt.RegisteredClaims{ExpiresAt: jwt.NewNumericDate(t.now().Add(t.ttl))},
	}).SignedString(keys.sign)
	if err != nil {
		return "", fmt.Errorf("sign a token: %w", err)
	}
	return token, nil
}

// Resolve checks the token. The identity's revision is that of the login, so that any change of users and roles makes
// the token too old for access to keys.
func (t *Tokens) Resolve(_ *auth.Table, token string) (auth.Identity, bool) {
	t.mu.RLock()
	c, ok := t.checked[token]
	keys := t.keys
	t.mu.RUnlock()
	if ok && (c.expires.IsZero() || t.now().Before(c.expires)) {
		return c.who, true
	}
	var say claims
	key := func(*jwt.Token) (any, error) { return keys.verify, nil }
	if _, err := t.parser.ParseWithClaims(token, &say, key); err != nil {
		t.log.Warn("failed to parse a JWT token", zap.String("error", text.Clip(err.Error())))
		return auth.Identity{}, false
	}
	if say.Username == nil {
		t.log.Warn("failed to obtain user claims from jwt token")
		return auth.Identity{}, false
	}
	if say.Revision == nil || *say.Revision < 0 || *say.Revision > math.MaxInt64 {
		t.log.Warn("failed to obtain revision claims from jwt token")
		return auth.Identity{}, false
	}
	c = checked{who: auth.Identity{User: *say.Username, Revision: uint64(*say.Revision)}}
	if say.ExpiresAt != nil {
		c.expires = say.ExpiresAt.Time
	}
	t.mu.Lock()
	if len(t.checked) >= checkedMax {
		clear(t.checked)
	}
	if t.keys == keys { // SetKeys may have run meanwhile
		t.checked[token] = c
	}
	t.mu.Unlock()
	return c.who, true
}

// Awaited says that no token becomes valid later.
func (t *Tokens) Awaited(string) (index uint64, ok bool) { return 0, false }

// Forget has nothing to do: the revision in the tokens tells.
func (t *Tokens) Forget(string) {}

// Clear is as Forget.
func (t *Tokens) Clear() {}
