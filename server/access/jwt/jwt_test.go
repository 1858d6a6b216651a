package jwt

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"sluice/stages/apply/auth"
)

// files writes a new private key and its public one.
func files(t *testing.T, k crypto.Signer) (private, public string) {
	t.Helper()
	write := func(kind string, der []byte, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	der, err := x509.MarshalPKCS8PrivateKey(k)
	private = write("PRIVATE KEY", der, err)
	der, err = x509.MarshalPKIXPublicKey(k.Public())
	return private, write("PUBLIC KEY", der, err)
}

func signer[K crypto.Signer](t *testing.T) func(k K, err error) crypto.Signer {
	return func(k K, err error) crypto.Signer {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
}

func rsaKey(t *testing.T) crypto.Signer {
	return signer[*rsa.PrivateKey](t)(rsa.GenerateKey(rand.Reader, 2048))
}

func ecKey(t *testing.T, c elliptic.Curve) crypto.Signer {
	return signer[*ecdsa.PrivateKey](t)(ecdsa.GenerateKey(c, rand.Reader))
}

func made(t *testing.T, now func() time.Time, o Options) *Tokens {
	t.Helper()
	tokens, err := New(o, now)
	if err != nil {
		t.Fatal(err)
	}
	return tokens
}

func token(t *testing.T, s *Tokens, name string, revision uint64) string {
	t.Helper()
	text, err := s.Finish(name, revision, "")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// Every method signs what a member with the public key alone accepts, until it expires, and nobody else.
func TestMethods(t *testing.T) {
	_, edKey, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rsaKey, secret := rsaKey(t), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("s3cret"), 0o600); err != nil {
		t.Fatal(err)
	}
	for method, key := range map[string]crypto.Signer{
		"RS256": rsaKey, "RS384": rsaKey, "RS512": rsaKey, "PS256": rsaKey, "PS384": rsaKey, "PS512": rsaKey,
		"ES256": ecKey(t, elliptic.P256()), "ES384": ecKey(t, elliptic.P384()), "ES512": ecKey(t, elliptic.P521()),
		"EdDSA": edKey, "HS256": nil, "HS384": nil, "HS512": nil,
	} {
		t.Run(method, func(t *testing.T) {
			clock := time.Unix(1e9, 0)
			now := func() time.Time { return clock }
			private, public := secret, ""
			if key != nil {
				private, public = files(t, key)
			}
			signs := made(t, now, Options{"sign-method": method, "priv-key": private, "pub-key": public, "ttl": "10s"})
			reads := signs
			if key != nil {
				reads = made(t, now, Options{"sign-method": method, "pub-key": public})
				if _, err := reads.Finish("alice", 7, ""); err != ErrVerifyOnly {
					t.Errorf("a public key signs: %v", err)
				}
			}
			text := token(t, signs, "alice", 7)
			for range 2 { // the second time from memory
				if who, ok := reads.Resolve(nil, text); !ok || who != (auth.Identity{User: "alice", Revision: 7}) {
					t.Errorf("%+v %v", who, ok)
				}
			}
			at := strings.LastIndex(text, ".") + 5
			if _, ok := reads.Resolve(nil, text[:at]+string(text[at]^1)+text[at+1:]); ok {
				t.Error("a changed signature is accepted")
			}
			clock = clock.Add(10 * time.Second)
			if _, ok := reads.Resolve(nil, text); ok {
				t.Error("it does not expire")
			}
			if _, ok := made(t, now, Options{"sign-method": method, "priv-key": private}).Resolve(nil, text); ok {
				t.Error("it does not expire where it was never seen")
			}
		})
	}
}

// What is signed by the right key but says too little, or in another way than asked for, is nobody's token.
func TestForeignTokens(t *testing.T) {
	key := rsaKey(t)
	private, public := files(t, key)
	tokens := made(t, time.Now, Options{"sign-method": "RS256", "priv-key": private})
	published, err := os.ReadFile(public)
	if err != nil {
		t.Fatal(err)
	}
	whole := jwt.MapClaims{"username": "root", "revision": 1}
	early := jwt.MapClaims{"username": "root", "revision": 1, "nbf": time.Now().Add(time.Hour).Unix()}
	late := jwt.MapClaims{"username": "root", "revision": 1, "exp": 5}
	for what, c := range map[string]struct {
		method jwt.SigningMethod
		key    any
		claims jwt.MapClaims
		want   bool
	}{
		"whole":                       {jwt.SigningMethodRS256, key, whole, true},
		"no user":                     {jwt.SigningMethodRS256, key, jwt.MapClaims{"revision": 1}, false},
		"no revision":                 {jwt.SigningMethodRS256, key, jwt.MapClaims{"username": "root"}, false},
		"a number for a user":         {jwt.SigningMethodRS256, key, jwt.MapClaims{"username": 1, "revision": 1}, false},
		"a negative revision":         {jwt.SigningMethodRS256, key, jwt.MapClaims{"username": "root", "revision": -1}, false},
		"another method":              {jwt.SigningMethodRS512, key, whole, false},
		"the public key as a secret":  {jwt.SigningMethodHS256, published, whole, false},
		"no signature":                {jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, whole, false},
		"a key that is somebody's":    {jwt.SigningMethodRS256, rsaKey(t), whole, false},
		"not valid yet":               {jwt.SigningMethodRS256, key, early, false},
		"expired before it came here": {jwt.SigningMethodRS256, key, late, false},
	} {
		text, err := jwt.NewWithClaims(c.method, c.claims).SignedString(c.key)
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if who, ok := tokens.Resolve(nil, text); ok != c.want {
			t.Errorf("%s: %+v %v", what, who, ok)
		}
	}
	for _, text := range []string{"", ".", "..", "abcdefghijklmnop.12", "a.b.c"} {
		if _, ok := tokens.Resolve(nil, text); ok {
			t.Errorf("%q is accepted", text)
		}
		if _, ok := tokens.Awaited(text); ok {
			t.Errorf("%q is waited for", text)
		}
	}
}

func TestBadOptions(t *testing.T) {
	private, public := files(t, rsaKey(t))
	_, other := files(t, rsaKey(t))
	curve, _ := files(t, ecKey(t, elliptic.P256()))
	for what, c := range map[string]struct {
		o    Options
		want string
	}{
		"no method":      {Options{"priv-key": private}, `invalid sign-method ""`},
		"none":           {Options{"sign-method": "none", "priv-key": private}, `invalid sign-method "none"`},
		"no key":         {Options{"sign-method": "RS256"}, errNoKey.Error()},
		"no secret":      {Options{"sign-method": "HS256", "pub-key": public}, errNoKey.Error()},
		"no such file":   {Options{"sign-method": "RS256", "priv-key": private + "x"}, "no such file"},
		"two keys":       {Options{"sign-method": "RS256", "priv-key": private, "pub-key": other}, errMismatch.Error()},
		"a key of EC":    {Options{"sign-method": "RS256", "priv-key": curve}, "priv-key: "},
		"another curve":  {Options{"sign-method": "ES384", "priv-key": curve}, "the curve has 256 bits, want 384"},
		"private public": {Options{"sign-method": "RS256", "pub-key": private}, "pub-key: "},
		"no duration":    {Options{"sign-method": "RS256", "priv-key": private, "ttl": "5"}, "ttl: "},
		"no time":        {Options{"sign-method": "RS256", "priv-key": private, "ttl": "0s"}, "ttl must be >0"},
	} {
		if _, err := New(c.o, time.Now); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if _, err := New(Options{"sign-method": "RS256", "priv-key": private, "pub-key": public}, time.Now); err != nil {
		t.Error(err)
	}
	if got := Unknown(Options{"what": "ever", "ttl": "1s", "a": ""}); len(got) != 2 || got[0] != "a" {
		t.Errorf("unknown: %v", got)
	}
}

// What is remembered stays bounded.
func TestRemembered(t *testing.T) {
	name := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(name, []byte("s"), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens := made(t, time.Now, Options{"sign-method": "HS256", "priv-key": name})
	for n := range uint64(checkedMax + 10) {
		if who, ok := tokens.Resolve(nil, token(t, tokens, "alice", n)); !ok || who.Revision != n {
			t.Fatalf("%+v %v, want revision %d", who, ok, n)
		}
	}
	if len(tokens.checked) > checkedMax {
		t.Errorf("%d tokens are remembered", len(tokens.checked))
	}
	if _, err := (auth.NoTokens{}).Issue("alice", 1, "", 1); !errors.Is(err, auth.ErrFailed) {
		t.Errorf("without tokens: %v", err)
	}
}
