package proxy

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.uber.org/zap"

	"sluice/internal/sleep"
)

const (
	// registerPause is how long a registration that failed waits for the next attempt.
	registerPause = time.Second
	// farewellMax is how long it may take to withdraw the registration when the proxy stops.
	farewellMax = time.Second
	// syncMax is how long the cluster may take to name its members.
	syncMax = 5 * time.Second
)

// host is what a registration says of the proxy beside its address.
type host struct {
	Name string `json:"name"`
}

func hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "" // the address says enough
	}
	return name
}

// memberList answers with the proxies in place of the members: clients that look for more endpoints find proxies. Those
// are the registered ones, or this one alone.
func (p *proxy) memberList(ctx context.Context, _ *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	self := []*pb.Member{{Name: hostname(), ClientURLs: []string{p.advertise}}}
	if p.prefix == "" {
		return &pb.MemberListResponse{Members: self}, nil
	}
	registry, err := endpoints.NewManager(p.client, p.prefix)
	if err != nil {
		return nil, err
	}
	found, err := registry.List(ctx)
	if err != nil {
		return nil, err
	}
	var members []*pb.Member
	for _, e := range found {
		var h host
		if text, ok := e.Metadata.(string); ok {
			_ = json.Unmarshal([]byte(text), &h) // a proxy without a name is one all the same
		}
		members = append(members, &pb.Member{Name: h.Name, ClientURLs: []string{e.Addr}})
	}
	if len(members) == 0 {
		members = self
	}
	slices.SortFunc(members, func(a, b *pb.Member) int { return slices.Compare(a.ClientURLs, b.ClientURLs) })
	return &pb.MemberListResponse{Members: members}, nil
}

// register keeps the proxy's address in the cluster, under a lease, until the proxy stops.
func (p *proxy) register() {
	for p.ctx.Err() == nil {
		session, err := p.announce()
		if err != nil {
			if p.ctx.Err() == nil {
				p.log.Warn("failed to register the proxy; will try again", zap.String("addr", p.advertise), zap.Error(err))
			}
			sleep.For(p.ctx, registerPause)
			continue
		}
		p.log.Info("registered session with lease", zap.String("addr", p.advertise), zap.Int("lease-ttl", p.ttl))
		select {
		case <-session.Done():
			p.log.Warn("the session of the registration has expired", zap.String("addr", p.advertise))
		case <-p.ctx.Done():
			p.withdraw(session)
		}
	}
}

// withdraw ends the registration of session, even while the proxy stops.
func (p *proxy) withdraw(session *concurrency.Session) {
	ctx, cancel := context.WithTimeout(context.Background(), farewellMax)
	defer cancel()
	if _, err := p.client.Revoke(ctx, session.Lease()); err != nil {
		p.log.Warn("the registration stays until its lease ends", zap.String("addr", p.advertise), zap.Error(err))
	}
	session.Orphan()
}

func (p *proxy) announce() (*concurrency.Session, error) {
	registry, err := endpoints.NewManager(p.client, p.prefix)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(p.ctx, time.Duration(p.ttl)*time.Second)
	defer cancel()
	lease, err := p.client.Grant(ctx, int64(p.ttl))
	if err != nil {
		return nil, fmt.Errorf("grant a lease: %w", err)
	}
	session, err := concurrency.NewSession(p.client, concurrency.WithLease(lease.ID))
	if err != nil {
		return nil, fmt.Errorf("keep a lease alive: %w", err)
	}
	about, err := json.Marshal(host{hostname()})
	if err == nil {
		err = registry.AddEndpoint(ctx, p.prefix+"/"+p.advertise,
			endpoints.Endpoint{Addr: p.advertise, Metadata: string(about)}, clientv3.WithLease(lease.ID))
	}
	if err != nil {
		p.withdraw(session) // a cancelled put may still have taken effect
		return nil, err
	}
	return session, nil
}

// syncEndpoints follows the cluster's members.
func (p *proxy) syncEndpoints() {
	ticker := time.NewTicker(p.syncEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-p.ctx.Done():
			return
		}
		known := p.client.Endpoints()
		ctx, cancel := context.WithTimeout(p.ctx, syncMax)
		err := p.client.Sync(ctx)
		cancel()
		if err != nil {
			if p.ctx.Err() == nil {
				p.log.Warn("failed to ask the cluster for its endpoints", zap.Error(err))
			}
			continue
		}
		if now := p.client.Endpoints(); !slices.Equal(known, now) {
			p.lasting.setEndpoints(now)
			p.renewals.setEndpoints(now)
			p.log.Info("endpoints of the cluster have changed", zap.Strings("endpoints", now))
		}
	}
}
