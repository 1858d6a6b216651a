package tlsconfig

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"sluice/internal/keyfile"
	"sluice/internal/periodic"
)

const (
	// pollInterval is how often a started Set checks its files.
	pollInterval = time.Second
	// renewalMargin is how long before its expiry a generated certificate is renewed, at most.
	renewalMargin = 30 * 24 * time.Hour
	// renewalRetryInterval is the least time between two attempts to renew a certificate.
	renewalRetryInterval = time.Minute
)

// followed is a credential of any type.
type followed interface {
	poll()
	describe() status
}

// Set keeps the credentials of one member or proxy in step with their files. TLS files are checked at every handshake.
// Between Start and Stop, all files are also checked every second. The zero Set is ready for use.
type Set struct {
	Logger *zap.Logger // nil discards; set before first use

	sessions sessions

	mu       sync.Mutex // guards the rest: startup adds, the poller and scrapes read
	byName   map[string]followed
	all      []followed
	renewals []*renewal
	uses     map[string]use // by the CA's DER encoding; bounded by the CAs that were ever trusted
	stop     func()
}

// renewal replaces a generated certificate.
type renewal struct {
	pair    *credential[keyPair]
	renew   func() error
	attempt time.Time // the last one; owned by the poller
}

func (s *Set) logger() *zap.Logger { return cmp.Or(s.Logger, zap.NewNop()) }

// follow loads a credential, or returns the one that was loaded from the same paths for the same use. A credential
// that fails to load is followed too, in case the caller can do without it for now.
func follow[T any](
	s *Set, kind, use string, parse func(*version, *T) (*T, validity, error), paths ...string,
) (*credential[T], error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := strings.Join(append([]string{kind, use}, paths...), "\x00")
	if known, ok := s.byName[name].(*credential[T]); ok && known.current() != nil {
		return known, nil
	}
	c := &credential[T]{paths: paths, parse: parse, log: s.logger(), status: status{kind: kind, file: cmp.Or(paths...)}}
	err := c.load()
	if s.byName == nil {
		s.byName = make(map[string]followed)
	}
	s.byName[name], s.all = c, append(s.all, c)
	return c, err
}

func (s *Set) keyPair(certFile, keyFile string, anonymous bool) (*credential[keyPair], error) {
	use, parse := "", parseKeyPair
	if anonymous {
		use, parse = "anonymous", parseAnonymousKeyPair
	}
	pair, err := follow(s, kindCertificate, use, parse, certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("load certificate %s, key %s: %w", certFile, keyFile, err)
	}
	return pair, nil
}

func (s *Set) bundle(file string) (*credential[bundle], error) {
	cas, err := follow(s, kindCA, "", parseBundle, file)
	switch _, unreadable := errors.AsType[*fs.PathError](err); {
	case unreadable:
		return nil, fmt.Errorf("read trusted CA file: %w", err)
	case err != nil:
		return nil, fmt.Errorf("trusted CA file %w", err)
	}
	return cas, nil
}

// revocations does not fail: until the list can be read, every certificate is rejected.
func (s *Set) revocations(file string) *credential[revocations] {
	list, err := follow(s, kindCRL, "", parseRevocations, file)
	if err != nil {
		s.logger().Warn("cannot load the revocation list; connections are rejected until it is fixed",
			zap.String("path", file), zap.Error(err))
	}
	return list
}

// Loaded is one version of a listener's files.
type Loaded struct {
	Chain []*x509.Certificate // the leaf first
	CAs   *x509.CertPool      // nil without a CA file
}

// InForce returns a function that gives the version in force without reading the files. caFile may be empty.
func (s *Set) InForce(certFile, keyFile, caFile string) (func() Loaded, error) {
	pair, err := s.keyPair(certFile, keyFile, false)
	if err != nil {
		return nil, err
	}
	if caFile == "" {
		return func() Loaded { return Loaded{Chain: pair.inForce().chain} }, nil
	}
	cas, err := s.bundle(caFile)
	if err != nil {
		return nil, err
	}
	return func() Loaded { return Loaded{pair.inForce().chain, cas.inForce().pool} }, nil
}

// FollowKeys calls apply with the contents of two key files, now and after every change. Either name may be empty. If
// apply fails, it must leave its previous keys in force. isPEM is false for a raw secret.
func (s *Set) FollowKeys(privateFile, publicFile string, isPEM bool, apply func(private, public []byte) error) error {
	parse := func(v *version, _ *struct{}) (*struct{}, validity, error) {
		if isPEM {
			if _, _, err := keyfile.SigningKeys(v.files[0], v.files[1]); v.tolerate(err) != nil {
				return nil, validity{}, err
			}
		}
		return &struct{}{}, validity{}, apply(v.files[0].Data, v.files[1].Data)
	}
	_, err := follow(s, kindKey, "", parse, privateFile, publicFile)
	return err
}

// Renew calls renew, which must replace the files, when their certificate is DueForRenewal.
func (s *Set) Renew(certFile, keyFile string, renew func() error) error {
	pair, err := s.keyPair(certFile, keyFile, false)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.renewals = append(s.renewals, &renewal{pair: pair, renew: renew})
	return nil
}

// DueForRenewal reports whether cert is in its last 30 days and in the last third of its lifetime. Renewal is late
// because clients that have pinned a generated certificate must fetch the new one.
func DueForRenewal(cert *x509.Certificate, now time.Time) bool {
	return cert.NotAfter.Sub(now) < min(renewalMargin, cert.NotAfter.Sub(cert.NotBefore)/3)
}

// Start begins polling. The caller must call Stop.
func (s *Set) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	var poller sync.WaitGroup
	s.mu.Lock()
	s.stop = func() { cancel(); poller.Wait() }
	s.mu.Unlock()
	poller.Go(func() {
		ticker := periodic.NewTicker(pollInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				s.poll(time.Now())
			case <-ctx.Done():
				return
			}
		}
	})
}

// Stop ends polling, if it was started.
func (s *Set) Stop() {
	s.mu.Lock()
	stop := s.stop
	s.mu.Unlock()
	if stop != nil {
		stop()
	}
}

func (s *Set) snapshot() ([]followed, []*renewal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all), slices.Clone(s.renewals)
}

func (s *Set) poll(now time.Time) {
	all, renewals := s.snapshot()
	for _, r := range renewals {
		if now.Sub(r.attempt) < renewalRetryInterval || !DueForRenewal(r.pair.current().Leaf, now) {
			continue
		}
		r.attempt = now
		if err := r.renew(); err != nil {
			s.logger().Warn("cannot renew the generated certificate", zap.String("path", r.pair.paths[0]), zap.Error(err))
		}
	}
	for _, c := range all {
		c.poll()
	}
	s.sessions.closeRevoked(s.logger())
}
