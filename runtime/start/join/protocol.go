package join

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/runtime/address"
	"sluice/runtime/backup"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/workers/announce"
	"sluice/stages/apply/members"
)

// Transport connects a member to peers by their URLs, whether or not they share a cluster.
type Transport interface {
	// Exchange sends request to all urls at once, and returns the replies in the same order within a bounded time.
	Exchange(ctx context.Context, urls []string, request []byte) []Reply
	// Serve makes handle respond to the peers' requests, in place of any earlier function.
	Serve(handle func(request []byte) ([]byte, error))
	// Waiting says that the member has no data, so that it may not start for a long time. Until it does, dialed gets the
	// peer URLs of each member that tries to open a Raft connection.
	Waiting(ctx context.Context, dialed func(urls []string)) error
	// Pause waits for d, or returns an error if ctx ends first.
	Pause(ctx context.Context, d time.Duration) error
}

// Reply is the outcome of a request to one URL. It has a Body, an Err, or the cluster of a peer that does not know
// the request, such as etcd.
type Reply struct {
	Body []byte
	Err  error

	ClusterID uint64
	Members   []members.Member
}

// applicant describes a member without data. The JSON keys in this file are a peer protocol.
type applicant struct {
	ID       uint64   `json:"id"`
	Name     string   `json:"name"`
	PeerURLs []string `json:"peerURLs"`
	Proof    string   `json:"proof"`             // of --initial-cluster-token
	Cluster  uint64   `json:"cluster,omitempty"` // that it asks to join

	announce.Founding
	List     string `json:"list"`               // --initial-cluster in canonical form
	Progress string `json:"progress,omitempty"` // of the founder's restore

	Role        announce.Role `json:"role,omitempty"` // empty for a voter
	LearnersMax int           `json:"learnersMax,omitempty"`
	Source      string        `json:"source,omitempty"`  // --initial-restore, unless that is latest
	Backups     *backups      `json:"backups,omitempty"` // nil until it has looked

	// Continues is set once the founder has loaded the latest state.
	Continues *backup.Predecessor `json:"continues,omitempty"`

	// ArchiveObstacle follows the member's name, and says why its archive may not be empty.
	ArchiveObstacle string `json:"archiveObstacle,omitempty"`
}

// backups is what a member has found in its --backup-dir.
type backups struct {
	Newest  []saved.State `json:"newest,omitempty"`
	Error   string        `json:"error,omitempty"`
	Missing string        `json:"missing,omitempty"` // the directory, if it does not exist
}

// proof is of no use with another ID or address.
func (a applicant) proof(token string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %x %q", token, a.ID, a.PeerURLs)))
}

// response is a member's own record if it is empty, and otherwise its view of its cluster.
type response struct {
	Empty *applicant `json:"empty,omitempty"`

	Cluster  uint64           `json:"cluster,omitempty"`
	Member   uint64           `json:"member,omitempty"`  // 0 if it does not run with auto
	Members  []members.Member `json:"members,omitempty"` // none until it has received its first data
	Removed  []uint64         `json:"removed,omitempty"`
	Leads    uint64           `json:"leads,omitempty"`    // the term, if it is the leader
	Bytes    int64            `json:"bytes,omitempty"`    // of its database
	Revision int64            `json:"revision,omitempty"` // 0 from etcd and older releases
	Received int64            `json:"received,omitempty"` // bytes of its first data

	// Why the leader does not admit the sender yet, and what an operator can do.
	Reason  string `json:"reason,omitempty"`
	Command string `json:"command,omitempty"`

	from string // describes the member
	err  error  // the member has not responded
}

func (r response) member(id uint64) (members.Member, bool) {
	return find(r.Members, func(m members.Member) bool { return m.ID == id })
}

func (r response) memberAt(urls []string) (members.Member, bool) {
	return find(r.Members, func(m members.Member) bool { return shareURL(m.PeerURLs, urls) })
}

// survey sends request to each of peers, and returns the first response from each one's URLs.
func survey(ctx context.Context, t Transport, peers []members.Member, request []byte) []response {
	var urls []string
	for _, m := range peers {
		urls = append(urls, m.PeerURLs...)
	}
	replies := t.Exchange(ctx, urls, request)
	responses := make([]response, len(peers))
	for i, m := range peers {
		responses[i].err = errors.New("it has no peer URL")
		for _, reply := range replies[:len(m.PeerURLs)] {
			if responses[i].err != nil {
				responses[i] = decode(reply)
			}
		}
		replies = replies[len(m.PeerURLs):]
	}
	return responses
}

func decode(reply Reply) (r response) {
	switch {
	case reply.Err != nil:
		return response{err: reply.Err}
	case reply.Body == nil:
		return response{Cluster: reply.ClusterID, Members: reply.Members}
	case json.Unmarshal(reply.Body, &r) != nil || r.Empty == nil && r.Cluster == 0:
		return response{err: errors.New("the response is not a member's")}
	}
	return r
}

func shareURL(a, b []string) bool {
	return slices.ContainsFunc(address.URLs(a), func(u string) bool { return slices.Contains(address.URLs(b), u) })
}

func find[T any](list []T, match func(T) bool) (found T, ok bool) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i], true
	}
	return found, false
}
