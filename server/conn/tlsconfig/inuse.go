package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"
)

// use is the latest handshake that a CA has verified.
type use struct {
	at  time.Time
	own []*x509.Certificate // this process's certificates at that time
}

func (s *Set) noteUse(chains [][]*x509.Certificate) {
	if len(chains) == 0 {
		return
	}
	latest := use{time.Now(), s.ownCertificates()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.uses == nil {
		s.uses = map[string]use{}
	}
	for _, chain := range chains {
		s.uses[string(chain[len(chain)-1].Raw)] = latest
	}
}

func (s *Set) lastUse(ca *x509.Certificate) use {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.uses[string(ca.Raw)]
}

func (s *Set) ownCertificates() (own []*x509.Certificate) {
	all, _ := s.snapshot()
	for _, c := range all {
		if files, ok := c.(*credential[keyPair]); ok {
			if pair := files.inForce(); pair != nil {
				own = append(own, pair.chain...)
			}
		}
	}
	return own
}

// validityInUse returns the validity of the first CA to expire among those in use, or of the last one to expire if none
// is known to be. A bundle keeps a retired CA during a rotation, and that one's expiry harms nobody.
func (s *Set) validityInUse(b *bundle, now time.Time) validity {
	if b == nil {
		return validity{}
	}
	if len(b.certs) == 1 {
		return firstToExpire(b.certs)
	}
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	ca, own := slices.MaxFunc(b.certs, byExpiry), s.ownCertificates()
	for _, c := range b.certs {
		if byExpiry(c, ca) < 0 && s.inUse(c, b, own, now) {
			ca = c
		}
	}
	return validity{ca.NotBefore, ca.NotAfter, ca.Subject.String()}
}

// inUse reports whether ca has issued one of this process's certificates, or has verified another party's. That party's
// connection may last, so it counts until this process has moved to another CA, or until ca has expired and another
// CA has taken over.
func (s *Set) inUse(ca *x509.Certificate, b *bundle, own []*x509.Certificate, now time.Time) bool {
	renewed := slices.ContainsFunc(b.certs, func(c *x509.Certificate) bool {
		return c.NotAfter.After(ca.NotAfter) && bytes.Equal(c.RawSubject, ca.RawSubject) &&
			bytes.Equal(c.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
	})
	if renewed || issuedAny(ca, own) {
		return !renewed
	}
	last := s.lastUse(ca)
	succeeded := slices.ContainsFunc(b.certs, func(c *x509.Certificate) bool { return s.lastUse(c).at.After(last.at) })
	return !last.at.IsZero() && !issuedAny(ca, last.own) && (now.Before(ca.NotAfter) || !succeeded)
}

func issuedAny(ca *x509.Certificate, certs []*x509.Certificate) bool {
	return slices.ContainsFunc(certs, func(c *x509.Certificate) bool {
		return c.Equal(ca) || bytes.Equal(c.RawIssuer, ca.RawSubject) && c.CheckSignatureFrom(ca) == nil
	})
}
