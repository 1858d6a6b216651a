package peer

import (
	"fmt"
	"net/http"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

// The log lines in this file have etcd's messages, levels, fields and error texts. Start scripts wait for them to learn
// whether a member still belongs to its cluster.

// Bodies of a response with status 412.
const (
	textVersionMismatch  = "incompatible version"
	textClusterMismatch  = "cluster ID mismatch"
	textReceiverMismatch = "to field mismatch"
)

// logName is the name of the stream in the log.
func (k kind) logName() string { return [...]string{"stream Message", "stream MsgApp v2"}[k] }

// compatible responds with 412 to a member of another cluster, or with an unsupported or malformed version.
//
// Rule: contract/disk-and-peer.md section 11.3.
func (t *Transport) compatible(w http.ResponseWriter, r *http.Request) bool {
	err, cluster := t.checkVersion(r), r.Header.Get("X-Etcd-Cluster-Id")
	if err == nil && cluster == hex(t.cfg.Cluster) {
		return t.sameLineage(w, r)
	}
	fields := []zap.Field{
		zap.String("local-member-id", hex(t.cfg.Local)),
		zap.String("local-member-cluster-id", hex(t.cfg.Cluster)),
		zap.String("local-member-server-version", t.cfg.Version),
		zap.String("local-member-server-minimum-cluster-version", t.cfg.MinClusterVersion),
		zap.String("remote-peer-id", r.Header.Get("X-Server-From")),
		zap.String("remote-peer-server-name", r.Header.Get("X-Server-From")),
		zap.String("remote-peer-server-version", versionHeader(r, "X-Server-Version")),
		zap.String("remote-peer-server-minimum-cluster-version", versionHeader(r, "X-Min-Cluster-Version")),
	}
	if err != nil {
		t.log.Warn("failed version compatibility check", append(fields, zap.Error(err))...)
		http.Error(w, textVersionMismatch, http.StatusPreconditionFailed)
		return false
	}
	t.log.Warn("request cluster ID mismatch", append(fields, zap.String("remote-peer-cluster-id", cluster))...)
	w.Header().Set("Connection", "close") // the sender must resolve this member's name again
	http.Error(w, textClusterMismatch, http.StatusPreconditionFailed)
	return false
}

func (t *Transport) checkVersion(r *http.Request) error {
	text := versionHeader(r, "X-Server-Version")
	server, err := parseVersion(text)
	if err != nil {
		return err
	}
	minimum, err := parseVersion(versionHeader(r, "X-Min-Cluster-Version"))
	if err != nil {
		return err
	}
	var older string
	switch {
	case server.less(t.minimum):
		older = "remote"
	case t.local.less(minimum):
		older = "local"
	default:
		return nil
	}
	return fmt.Errorf("%s version is too low: remote[%s]=%s, local=%s",
		older, r.Header.Get("X-Server-From"), text, t.cfg.Version)
}

func versionHeader(r *http.Request, name string) string {
	if text := r.Header.Get(name); text != "" {
		return text
	}
	return versionMissing
}

// logRefusedStream logs that this member has refused a stream to the member from.
func (t *Transport) logRefusedStream(message string, from uint64, fields ...zap.Field) {
	t.log.Warn(message, append(fields,
		zap.String("local-member-id", hex(t.cfg.Local)), zap.String("remote-peer-id-stream-handler", hex(t.cfg.Local)),
		zap.String("remote-peer-id-from", hex(from)), zap.String("cluster-id", hex(t.cfg.Cluster)))...)
}

// logRefusedMessage logs a posted message that comes from a removed member or is meant for another member.
func (t *Transport) logRefusedMessage(m *raftpb.Message) {
	local := zap.String("local-member-id", hex(t.cfg.Local))
	switch {
	case t.known.Load().barred(m.GetFrom()):
		t.log.Warn("rejected Raft message from removed member", local, zap.String("removed-member-id", hex(m.GetFrom())))
	case m.GetTo() != t.cfg.Local:
		t.log.Warn("rejected Raft message to mismatch member", local, zap.String("mismatch-member-id", hex(m.GetTo())))
	}
}

// logStreamMismatch logs that the peer has refused a stream with status 412 and the body text.
func (p *peer) logStreamMismatch(resp *http.Response, text string) {
	switch text {
	case textVersionMismatch:
		p.log.Warn("request sent was ignored by remote peer due to server version incompatibility",
			zap.String("error", text))
	case textClusterMismatch:
		p.log.Warn("request sent was ignored by remote peer due to cluster ID mismatch",
			append(p.clusterFields(resp), zap.String("error", text))...)
	}
}

// logPostMismatch logs that the peer has refused a message or snapshot with status 412 and the body text.
func (p *peer) logPostMismatch(resp *http.Response, text string) {
	switch text {
	case textVersionMismatch:
		p.log.Error("request sent was ignored by peer")
	case textClusterMismatch:
		p.log.Error("request sent was ignored due to cluster ID mismatch", p.clusterFields(resp)...)
	}
}

func (p *peer) clusterFields(resp *http.Response) []zap.Field {
	return []zap.Field{
		zap.String("remote-peer-cluster-id", resp.Header.Get("X-Etcd-Cluster-Id")),
		zap.String("local-member-cluster-id", hex(p.t.cfg.Cluster)),
	}
}
