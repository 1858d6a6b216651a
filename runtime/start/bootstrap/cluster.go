package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"sluice/internal/text"
	"sluice/runtime/address"
	"sluice/runtime/start/compat"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
	"sluice/stages/wire"
)

// bootstrappedTimeout bounds the requests that check whether peers already know this member.
const bootstrappedTimeout = time.Second

// identity is a new member's ID, cluster ID and initial membership.
type identity struct {
	local, cluster uint64
	members        []members.Member // sorted by ID
}

// entries returns the conf changes that create the cluster in term 1.
func (f identity) entries() []*raftpb.Entry {
	var entries []*raftpb.Entry
	for i, m := range f.members {
		data := encodeConfChange(members.Add(m))
		entries = append(entries, wire.NewEntry(raftpb.EntryConfChange, 1, uint64(i+1), data))
	}
	return entries
}

func encodeConfChange(cc *raftpb.ConfChange) []byte {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(cc)
	if err != nil {
		panic("runtime: encode conf change: " + err.Error()) // it has no field that can fail
	}
	return data
}

// initialCluster is the parsed --initial-cluster. Its member IDs are valid only for a new cluster.
type initialCluster struct {
	members []members.Member // ascending by id, their URLs sorted
}

// parseInitialCluster reads name=url[,name=url ...]; a repeated name has several URLs.
func parseInitialCluster(text, token string) (initialCluster, error) {
	byName := map[string][]string{}
	for _, part := range strings.Split(text, ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		name, u, ok := strings.Cut(part, "=")
		if !ok || u == "" {
			return initialCluster{}, fmt.Errorf("initial cluster %q: %q is not name=url", text, part)
		}
		parsed, err := url.Parse(strings.TrimSpace(u))
		if err != nil {
			return initialCluster{}, fmt.Errorf("initial cluster %q: %w", text, err)
		}
		byName[name] = append(byName[name], parsed.String()) // the text that etcd hashes
	}
	var c initialCluster
	for name, urls := range byName {
		slices.Sort(urls)
		id := members.MemberID(urls, token)
		if id == 0 {
			return initialCluster{}, fmt.Errorf("initial cluster %q: member %q has ID 0", text, name)
		}
		c.members = append(c.members, members.Member{ID: id, Name: name, PeerURLs: urls})
	}
	slices.SortFunc(c.members, func(a, b members.Member) int { return cmp.Compare(a.ID, b.ID) })
	return c, nil
}

// String returns the sorted name=url pairs, for error messages.
func (c initialCluster) String() string {
	var pairs []string
	for _, m := range c.members {
		for _, u := range m.PeerURLs {
			pairs = append(pairs, m.Name+"="+u)
		}
	}
	slices.Sort(pairs)
	return strings.Join(pairs, ",")
}

// local returns the member with the given name.
func (c initialCluster) local(name string) (members.Member, error) {
	for _, m := range c.members {
		if m.Name == name {
			return m, nil
		}
	}
	return members.Member{}, fmt.Errorf("couldn't find local name %q in the initial cluster configuration", name)
}

// checkDuplicates returns an error if a URL appears twice.
func (c initialCluster) checkDuplicates() error {
	seen := map[string]bool{}
	for _, m := range c.members {
		for _, u := range m.PeerURLs {
			if seen[u] {
				return fmt.Errorf("initial cluster %s has duplicate url", c)
			}
			seen[u] = true
		}
	}
	return nil
}

// peerURLsExcept returns the sorted peer URLs of all members except the named one.
func (c initialCluster) peerURLsExcept(name string) []string {
	var urls []string
	for _, m := range c.members {
		if m.Name != name {
			urls = append(urls, m.PeerURLs...)
		}
	}
	slices.Sort(urls)
	return urls
}

// newCluster derives the IDs of a new cluster from the initial cluster. It fails if a peer has seen this member run
// before: the member has then lost its data directory and could vote twice in one term.
//
// Rule: contract/disk-and-peer.md sections 7.1 to 7.3.
func (c *Config) newCluster(ctx context.Context) (identity, error) {
	initial, err := parseInitialCluster(c.InitialCluster, c.InitialClusterToken)
	if err != nil {
		return identity{}, err
	}
	local, err := initial.local(c.Name)
	if err != nil {
		return identity{}, err
	}
	if err := c.checkAdvertised(ctx, local.PeerURLs); err != nil {
		return identity{}, err
	}
	if err := initial.checkDuplicates(); err != nil {
		return identity{}, err
	}
	if c.Founders != nil {
		if initial, err = c.register(ctx, local, initial); err != nil {
			return identity{}, err
		}
	}
	f := identity{local: local.ID, members: initial.members}
	var ids []uint64
	for i, m := range f.members {
		if i > 0 && m.ID == ids[i-1] {
			return identity{}, fmt.Errorf("initial cluster %s has two members with ID %s", initial, text.Hex(m.ID))
		}
		ids = append(ids, m.ID)
	}
	f.cluster = members.ClusterID(ids)
	if err := c.checkFounding(ctx, f, initial.peerURLsExcept(c.Name)); err != nil {
		return identity{}, err
	}
	return f, nil
}

// register announces local to the discovery service and returns the complete initial cluster.
func (c *Config) register(ctx context.Context, local members.Member, self initialCluster) (initialCluster, error) {
	text, err := c.Founders.Join(ctx, local.ID, self.String())
	if err != nil {
		return initialCluster{}, err
	}
	all, err := parseInitialCluster(text, c.InitialClusterToken)
	if err != nil {
		return initialCluster{}, err
	}
	if all.checkDuplicates() != nil {
		return initialCluster{}, fmt.Errorf("discovery cluster %s has duplicate url", all)
	}
	if m, err := all.local(c.Name); err != nil {
		return initialCluster{}, err
	} else if m.ID != local.ID {
		return initialCluster{}, fmt.Errorf("discovery cluster %s has the wrong URLs for member %q", all, c.Name)
	}
	return all, nil
}

// checkAdvertised compares the advertised peer URLs with those that the initial cluster gives this member.
func (c *Config) checkAdvertised(ctx context.Context, initial []string) error {
	advertised := sorted(c.AdvertisePeerURLs)
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	same, mismatch := c.sameURLs(ctx, advertised, initial)
	if same {
		return nil
	}
	entry := initialCluster{[]members.Member{{Name: c.Name, PeerURLs: initial}}}
	if missing := without(initial, advertised); len(missing) > 0 {
		for i := range missing {
			missing[i] = c.Name + "=" + missing[i]
		}
		return fmt.Errorf("--initial-cluster has %s but missing from --initial-advertise-peer-urls=%s (%w)",
			strings.Join(missing, ","), strings.Join(advertised, ","), mismatch)
	}
	if missing := without(advertised, initial); len(missing) > 0 {
		return fmt.Errorf("--initial-advertise-peer-urls has %s but missing from --initial-cluster=%s",
			strings.Join(missing, ","), entry)
	}
	return fmt.Errorf("failed to resolve %s to match --initial-cluster=%s (%w)",
		strings.Join(advertised, ","), entry, mismatch)
}

// savedStateError is the error of CheckNothingSaved.
type savedStateError struct{ error }

// checkFounding returns an error if the peers or a saved state forbid this member to found f. The saved states of a
// running cluster are no obstacle to a founder that starts late.
func (c *Config) checkFounding(ctx context.Context, f identity, urls []string) error {
	running, err := c.checkFounders(ctx, f, urls)
	if err != nil || running || c.CheckNothingSaved == nil {
		return err
	}
	obstacle := c.CheckNothingSaved(ctx)
	if obstacle == nil {
		return nil
	}
	// The peers may have formed the cluster and saved a state since they were asked.
	if running, err = c.checkFounders(ctx, f, urls); err != nil || running {
		return err
	}
	return savedStateError{obstacle}
}

// checkFounders returns an error if a peer is too old, or lists this member as one that has served clients. It queries
// all URLs concurrently and ignores failures, because no peer responds during a cluster's first start. running reports
// whether f has had a quorum, without which no member can publish its client URLs.
func (c *Config) checkFounders(ctx context.Context, f identity, urls []string) (running bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, bootstrappedTimeout)
	defer cancel()
	var known, served atomic.Bool
	var calls errgroup.Group
	for _, u := range urls {
		calls.Go(func() error {
			cluster, list, err := c.Peers.Cluster(ctx, []string{u})
			if err != nil {
				return nil
			}
			i := slices.IndexFunc(list, func(m ask.Member) bool { return m.ID == f.local })
			if i >= 0 && len(list[i].ClientURLs) > 0 {
				known.Store(true)
			}
			if cluster != f.cluster {
				return nil
			}
			if slices.ContainsFunc(list, func(m ask.Member) bool { return len(m.ClientURLs) > 0 }) {
				served.Store(true)
			}
			server, _, _ := c.Peers.Version(ctx, []string{u})
			return compat.CheckServer([]string{u}, server)
		})
	}
	if err := calls.Wait(); err != nil || !known.Load() {
		return served.Load(), err
	}
	return false, fmt.Errorf("member %s has already been bootstrapped", text.Hex(f.local))
}

func sorted(s []string) []string {
	s = slices.Clone(s)
	slices.Sort(s)
	return s
}

// without returns the distinct URLs of a whose addresses are not in b.
func without(a, b []string) []string {
	var out []string
	for _, s := range a {
		if !slices.Contains(address.URLs(b), address.URL(s)) && !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}
