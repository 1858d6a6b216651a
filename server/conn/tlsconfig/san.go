package tlsconfig

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

// sanLookupTimeout bounds the DNS lookups for one connection. It allows for a retry at a second name server, which
// resolvers make after five seconds, and ends before the handshake times out.
const sanLookupTimeout = 8 * time.Second

// CheckSAN rejects a certificate whose subject alternative names do not include the remote address. A certificate
// without such names passes. As in etcd, the check does not apply to client URLs.
func CheckSAN(ctx context.Context, cert *x509.Certificate, remote net.Addr) error {
	if len(cert.IPAddresses) == 0 && len(cert.DNSNames) == 0 {
		return nil
	}
	host, _, err := net.SplitHostPort(remote.String())
	if err != nil {
		return nil // a Unix socket has no host to compare
	}
	if len(cert.IPAddresses) > 0 {
		if err := cert.VerifyHostname(host); err == nil || len(cert.DNSNames) == 0 {
			return err
		}
	}
	switch matched, err := matchDNS(ctx, net.DefaultResolver, host, cert); {
	case matched:
		return nil
	case err != nil:
		return fmt.Errorf("tls: %q does not match any of DNSNames %q (%w)", host, cert.DNSNames, err)
	}
	return fmt.Errorf("tls: %q does not match any of DNSNames %q", host, cert.DNSNames)
}

// matchDNS reports whether cert covers a reverse name of ip, or one of its names resolves to ip. The lookups run
// concurrently, so a name that never resolves does not delay a match. Without a match, the error is that of the last
// name whose lookup failed, or else that of the reverse lookup.
func matchDNS(ctx context.Context, resolver *net.Resolver, ip string, cert *x509.Certificate) (bool, error) {
	names := cert.DNSNames
	ctx, cancel := context.WithTimeout(ctx, sanLookupTimeout)
	defer cancel()
	type result struct {
		position int // in names, or -1 for the reverse lookup
		matched  bool
		err      error
	}
	results := make(chan result, 1+len(names))
	go func() {
		found, err := resolver.LookupAddr(ctx, ip) // can return valid names together with an error
		results <- result{-1, slices.ContainsFunc(found, func(name string) bool { return covers(cert, name) }), err}
	}()
	pending := 1
	for i, name := range names {
		if isWildcard(name) {
			continue
		}
		pending++
		go func() {
			found, err := resolver.LookupHost(ctx, name)
			results <- result{i, slices.Contains(found, ip), err}
		}()
	}
	failed := result{position: -1}
	for range pending {
		r := <-results
		if r.matched {
			return true, nil
		}
		if r.err != nil && r.position >= failed.position {
			failed = r
		}
	}
	return false, failed.err
}

func isWildcard(name string) bool { return strings.HasPrefix(name, "*.") }

// covers reports whether cert is valid for a reverse name, by host name verification or by etcd's rule. In the latter,
// case matters and a wildcard stands for any number of labels.
func covers(cert *x509.Certificate, reverse string) bool {
	reverse = strings.TrimSuffix(reverse, ".")
	return cert.VerifyHostname(reverse) == nil || slices.ContainsFunc(cert.DNSNames, func(name string) bool {
		return name == reverse || isWildcard(name) && strings.HasSuffix(reverse, name[1:])
	})
}
