package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"sluice/runtime/address"
)

// DNS is what is asked of a resolver. A net.Resolver is one.
type DNS interface {
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// SRV finds the founders in the records _etcd-server-ssl._tcp (https) and _etcd-server._tcp (http) of a domain.
//
// Every record is one member. The one that leads to an address of this member's advertised peer URLs is this
// member, and has its name; the others get numbers, which nobody else needs to agree on: ids come from URLs.
// The reference leaves out records whose host cannot be resolved and gives one number to two records of different
// services; members that see DNS differently for a moment, or in another order, then found different clusters.
// Here every record counts, but an http one that repeats an https one.
type SRV struct {
	Domain     string
	Suffix     string // of the services' names, from --discovery-srv-name; may be empty
	Name       string // this member
	Advertised []url.URL
	DNS        DNS
	Logger     *zap.Logger
}

// services are asked in this order.
func services() [2]struct{ scheme, name string } {
	return [2]struct{ scheme, name string }{{"https", "etcd-server-ssl"}, {"http", "etcd-server"}}
}

// InitialCluster returns the founders as name=url,name=url. The error tells what was asked when no record was
// found, and who is missing when no record is this member's.
func (s *SRV) InitialCluster(ctx context.Context) (string, error) {
	own := s.resolveOwn(ctx)
	found := &cluster{taken: s.Name}
	var failed []error
	for _, service := range services() {
		name := service.name
		if s.Suffix != "" {
			name += "-" + s.Suffix
		}
		_, records, err := s.DNS.LookupSRV(ctx, name, "tcp", s.Domain)
		if err != nil {
			failed = append(failed, fmt.Errorf("error querying DNS SRV records for _%s %w", name, err))
		}
		for _, r := range records { // what is usable comes with an error for what is not
			host := net.JoinHostPort(strings.TrimSuffix(r.Target, "."), strconv.Itoa(int(r.Port)))
			if found.has(host) {
				continue
			}
			match, ok := own.match(ctx, s.DNS, host)
			if ok && match.Scheme != service.scheme {
				s.Logger.Warn("the scheme of an SRV record is not that of the advertised peer URL", zap.String("service", name),
					zap.String("record", service.scheme+"://"+host), zap.String("advertised", match.String()))
				continue
			}
			found.add(ok, host, service.scheme)
		}
	}
	err := errors.Join(failed...)
	if err != nil {
		s.Logger.Warn("failed to resolve during SRV discovery", zap.Error(err))
	}
	if len(found.pairs) == 0 {
		if err == nil {
			err = fmt.Errorf("no usable SRV records in %s", s.Domain)
		}
		return "", err
	}
	for _, pair := range found.pairs {
		s.Logger.Info("got bootstrap from DNS for etcd-server", zap.String("node", pair))
	}
	if !found.local {
		return "", fmt.Errorf("cannot find local etcd member %q in SRV records", s.Name)
	}
	return strings.Join(found.pairs, ","), nil
}

// cluster is what the records have told so far.
type cluster struct {
	pairs []string // name=url
	hosts []string // host:port of each pair
	local bool     // this member is among them
	taken string   // this member's name
	next  int      // the next number
}

func (c *cluster) has(host string) bool {
	for _, h := range c.hosts {
		if address.HostPort(h) == address.HostPort(host) {
			return true
		}
	}
	return false
}

func (c *cluster) add(local bool, host, scheme string) {
	name := c.taken
	if local {
		c.local = true
	} else {
		for name = strconv.Itoa(c.next); name == c.taken; name = strconv.Itoa(c.next) {
			c.next++
		}
		c.next++
	}
	c.pairs, c.hosts = append(c.pairs, name+"="+scheme+"://"+host), append(c.hosts, host)
}

// ownURLs are this member's advertised peer URLs with the addresses that they lead to.
type ownURLs []struct {
	url       url.URL
	addresses []netip.Addr
}

func (s *SRV) resolveOwn(ctx context.Context) ownURLs {
	own := make(ownURLs, len(s.Advertised))
	for i, u := range s.Advertised {
		own[i].url = u
		var err error
		if own[i].addresses, err = s.DNS.LookupNetIP(ctx, "ip", u.Hostname()); err != nil {
			s.Logger.Warn("failed to resolve an advertised peer URL", zap.Stringer("url", &u), zap.Error(err))
		}
	}
	return own
}

// match returns the URL of this member that host, with its port, stands for: by its text or by an address. A host
// that cannot be resolved is another's.
func (o ownURLs) match(ctx context.Context, dns DNS, hostPort string) (url.URL, bool) {
	for _, own := range o {
		if address.HostPort(own.url.Host) == address.HostPort(hostPort) {
			return own.url, true
		}
	}
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return url.URL{}, false
	}
	addresses, err := dns.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return url.URL{}, false
	}
	for _, own := range o {
		if address.HostPort(":"+own.url.Port()) != address.HostPort(":"+port) {
			continue
		}
		for _, a := range addresses {
			for _, b := range own.addresses {
				if a.Unmap() == b.Unmap() {
					return own.url, true
				}
			}
		}
	}
	return url.URL{}, false
}
