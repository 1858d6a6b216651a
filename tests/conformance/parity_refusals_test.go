//go:build integration || long

package conformance

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// refusingMember is a sole voter with three learners: a scripted one, one with an untrusted certificate, and one that
// it has removed.
type refusingMember struct {
	*process.Daemon
	ids      map[string]uint64 // CLUSTER, SELF, PEER, UNTRUSTED and REMOVED
	response atomic.Pointer[peerResponse]
}

type peerResponse struct {
	status int
	body   string
}

func (m *refusingMember) id(name string) string { return strconv.FormatUint(m.ids[name], 16) }

func startRefusingMember(t *testing.T, d *process.Daemon) *refusingMember {
	m := &refusingMember{Daemon: d, ids: map[string]uint64{}}
	m.response.Store(&peerResponse{status: http.StatusNotFound})
	scripted := httptest.NewServer(m)
	t.Cleanup(scripted.Close)
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	t.Cleanup(untrusted.Close)
	d.Extra = append(d.Extra, "--max-learners=3", "--strict-reconfig-check=false")
	start(t, d)
	c := connect(t, d)
	for name, url := range map[string]string{
		"PEER": scripted.URL, "UNTRUSTED": untrusted.URL, "REMOVED": "http://" + need.Address(t),
	} {
		added, err := c.MemberAddAsLearner(within(t, time.Minute), []string{url})
		noError(t, err)
		m.ids[name], m.ids["SELF"], m.ids["CLUSTER"] = added.Member.ID, added.Header.MemberId, added.Header.ClusterId
	}
	_, err := c.MemberRemove(within(t, time.Minute), m.ids["REMOVED"])
	noError(t, err)
	return m
}

// ServeHTTP is the scripted learner.
func (m *refusingMember) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response, cluster := m.response.Load(), r.Header.Get("X-Etcd-Cluster-Id")
	if response.body == "cluster ID mismatch" {
		cluster = "c1"
	}
	w.Header().Set("X-Server-Version", "3.7.3")
	w.Header().Set("X-Etcd-Cluster-Id", cluster)
	switch {
	case r.URL.Path != "/raft" && !strings.HasPrefix(r.URL.Path, "/raft/stream/"):
		http.NotFound(w, r)
	case response.status != http.StatusOK:
		http.Error(w, response.body, response.status)
	case r.Method == http.MethodPost:
		w.WriteHeader(http.StatusNoContent)
	}
}

// request sends the member a request from the scripted learner, with some headers replaced.
func (m *refusingMember) request(t *testing.T, method, path string, body []byte, headers ...string) {
	req, err := http.NewRequestWithContext(within(t, time.Minute), method, m.Peer+path, bytes.NewReader(body))
	noError(t, err)
	req.Close = true
	for pair := range slices.Chunk(append([]string{
		"X-Server-From", m.id("PEER"), "X-Server-Version", "3.7.3", "X-Min-Cluster-Version", "3.0.0",
		"X-Etcd-Cluster-Id", m.id("CLUSTER"), "X-Raft-To", m.id("SELF"),
	}, headers...), 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := http.DefaultClient.Do(req)
	noError(t, err)
	_ = resp.Body.Close()
}

// lines returns the lines with the message whose fields contain only, with names in place of IDs.
func (m *refusingMember) lines(message, only string) []logLine {
	text := m.Log()
	for name := range m.ids {
		text = strings.ReplaceAll(text, m.id(name), name)
	}
	return slices.DeleteFunc(logLines(text, message), func(line logLine) bool {
		delete(line, "ts")
		delete(line, "caller")
		delete(line, "stacktrace")
		delete(line, "rtt")
		delete(line, "local-member-server-minimum-cluster-version") // Sluice refuses peers older than 3.6
		if _, cause, found := strings.Cut(line["error"], "TLS handshake: "); found {
			line["error"] = cause // Sluice puts the URL of a failed probe before etcd's text
		}
		return !strings.Contains(fmt.Sprint(line), only)
	})
}

// expectSameLines waits until etcd has logged each message, and Sluice has each of those lines with all its fields.
func expectSameLines(t *testing.T, ref, got *refusingMember, only string, messages ...string) {
	t.Helper()
	expectNoDifferences(t, func() (found []string) {
		for _, message := range messages {
			want, have := ref.lines(message, only), got.lines(message, only)
			if len(want) == 0 {
				found = append(found, fmt.Sprintf("etcd has not logged %q", message))
			}
			for _, line := range want {
				if !slices.ContainsFunc(have, func(other logLine) bool {
					merged := maps.Clone(other)
					maps.Copy(merged, line)
					return maps.Equal(merged, other)
				}) {
					found = append(found, fmt.Sprintf("etcd:   %v\nsluice: %v", line, have[max(0, len(have)-2):]))
					break
				}
			}
		}
		return found
	})
}

func TestRefusedPeersAreLoggedAsInEtcd(t *testing.T) {
	t.Parallel()
	ref, got := startRefusingMember(t, etcd(t)), startRefusingMember(t, sluice(t))
	for _, m := range []*refusingMember{ref, got} {
		stream := func(from string, headers ...string) {
			m.request(t, http.MethodGet, "/raft/stream/message/"+from, nil, headers...)
		}
		post := func(from, to uint64) {
			beat := &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: &from, To: &to}
			m.request(t, http.MethodPost, "/raft", encoded(t, beat))
		}
		stream(m.id("PEER"), "X-Etcd-Cluster-Id", "c1")
		stream(m.id("PEER"), "X-Server-Version", "2.3.0")
		stream(m.id("PEER"), "X-Server-Version", "4.0.0", "X-Min-Cluster-Version", "4.0.0")
		stream(m.id("PEER"), "X-Raft-To", "abc")
		stream(m.id("REMOVED"))
		stream("abc")
		stream(m.id("PEER"))
		post(m.ids["REMOVED"], m.ids["SELF"])
		post(m.ids["PEER"], 0xabc)
	}
	const established = "established TCP streaming connection with remote peer"
	expectSameLines(t, ref, got, "", "request cluster ID mismatch", "failed version compatibility check",
		"ignored streaming request; ID mismatch", "rejected stream from remote peer because it was removed",
		"failed to find remote peer in cluster", "rejected Raft message from removed member",
		"rejected Raft message to mismatch member", established)

	respond := func(status int, body string) {
		ref.response.Store(&peerResponse{status, body})
		got.response.Store(&peerResponse{status, body})
	}
	respond(http.StatusPreconditionFailed, "cluster ID mismatch")
	expectSameLines(t, ref, got, "", "request sent was ignored by remote peer due to cluster ID mismatch",
		"request sent was ignored due to cluster ID mismatch")
	respond(http.StatusPreconditionFailed, "incompatible version")
	expectSameLines(t, ref, got, "", "request sent was ignored by remote peer due to server version incompatibility",
		"request sent was ignored by peer")
	respond(http.StatusOK, "")
	expectSameLines(t, ref, got, "stream-reader-type:stream Message", established)
	expectSameLines(t, ref, got, "stream-reader-type:stream MsgApp v2", established)
	expectSameLines(t, ref, got, "remote-peer-id:UNTRUSTED round-tripper-name:ROUND_TRIPPER_RAFT_MESSAGE",
		"prober detected unhealthy status")
	respond(http.StatusGone, "removed member")
	expectSameLines(t, ref, got, "", "server error", "data-dir used by this member must be removed")
}

// Bitnami's start script waits for this text to learn that a data directory belongs to a former cluster.
func TestMemberOfFormerClusterLogsTheMismatch(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]string{"etcd": need.Oracle(t).Etcd, "sluice": testkit.Sluice(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := describe(t, []string{program, program}, false)
			noError(t, c.Start(t.Context()))
			fresh, stale := c.Members[0], c.Members[1]
			fresh.Kill()
			stale.Kill()
			noError(t, os.RemoveAll(fresh.Dir))
			fresh.Extra = []string{"--initial-cluster-token=another"}
			noError(t, fresh.Spawn())
			awaitSuccess(t, func(ctx context.Context) error {
				req, err := http.NewRequestWithContext(ctx, http.MethodGet, fresh.Peer+"/version", nil)
				noError(t, err)
				resp, err := http.DefaultClient.Do(req)
				if err != nil {
					return err
				}
				return resp.Body.Close()
			})
			noError(t, stale.Spawn())
			expectNoDifferences(t, func() []string {
				if !strings.Contains(stale.Log(), `"error":"cluster ID mismatch"`) ||
					len(logLines(fresh.Log(), "request cluster ID mismatch")) == 0 {
					return []string{"no mismatch on both ends", stale.Log(), fresh.Log()}
				}
				return nil
			})
		})
	}
}
