package rpc

import (
	"sync"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/server/serving"
	"sluice/tracing/metrics"
)

// method is what is known of one RPC before it is called.
type method struct {
	name    string // "/service/method"
	learner learnerRule
	class   serving.Class
	waits   bool // for what other clients do: how long it takes says nothing of this member
	meters  *metrics.RPC
	late    func() *metrics.RPC // makes meters at the first call; nil if they are preset
	once    sync.Once
}

// lateServices lists the services whose metrics appear when they are first used.
//
// Rule: contract/operations.md section 4.5.
func lateServices() map[string]bool {
	return map[string]bool{lockpb.Lock_ServiceDesc.ServiceName: true, electionpb.Election_ServiceDesc.ServiceName: true}
}

// learnerRule says what a learner does with an RPC.
type learnerRule uint8

const (
	learnerRefuses learnerRule = iota
	learnerServes
	learnerServesSerializable // only a serializable request
	learnerServesReads        // only a request that changes nothing
)

// learnerRules lists the RPCs that a learner does not refuse. With reads it is a read-only replica: beside what
// etcd's learners answer, it serves all that shows keys and leases and changes nothing. A read is as fresh as on
// any member, since the leader gives a read index to whoever asks. A login is no read, but without it nobody could
// read while users are checked; health is there for clients that choose their endpoint by it.
//
// Rule: contract/client-api.md sections 2.1 and 2.6; reads are Sluice's own (--learner-serves-reads).
func learnerRules(reads bool) map[string]learnerRule {
	rules := map[string]learnerRule{
		"/etcdserverpb.Maintenance/Status":   learnerServes,
		"/etcdserverpb.Maintenance/Snapshot": learnerServes,
		"/etcdserverpb.KV/Range":             learnerServesSerializable,
	}
	if !reads {
		return rules
	}
	for _, full := range []string{
		"/etcdserverpb.KV/Range", "/etcdserverpb.KV/RangeStream", "/etcdserverpb.Watch/Watch",
		"/etcdserverpb.Lease/LeaseTimeToLive", "/etcdserverpb.Lease/LeaseLeases", "/etcdserverpb.Auth/Authenticate",
		healthpb.Health_Check_FullMethodName, healthpb.Health_Watch_FullMethodName, healthpb.Health_List_FullMethodName,
	} {
		rules[full] = learnerServes
	}
	rules["/etcdserverpb.KV/Txn"] = learnerServesReads
	return rules
}

// answeredByLearner says whether a learner answers a call of m. c is nil unless the call is hot.
func (m *method) answeredByLearner(c *call) bool {
	switch m.learner {
	case learnerServes:
		return true
	case learnerServesSerializable:
		return c != nil && c.kind == callRange && c.rng.Serializable
	case learnerServesReads:
		if c == nil || c.kind != callTxn {
			return false
		}
		only, _ := readOnly(&c.txn)
		return only
	}
	return false
}

// waitingMethods are those that end when another client has done something.
func waitingMethods() map[string]bool {
	return map[string]bool{
		"/v3lockpb.Lock/Lock": true, "/v3electionpb.Election/Campaign": true,
	}
}

// settledMethods are those whose handlers, all of them ours, keep nothing of their context when they have
// returned: propose and the read budget only wait on it.
func settledMethods() []string {
	return []string{
		"/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange", "/etcdserverpb.KV/Txn",
		"/etcdserverpb.KV/Compact",
	}
}

// describe notes the methods of a service and presets their metrics, late ones excepted.
func (s *Server) describe(d *grpc.ServiceDesc) {
	for _, m := range d.Methods {
		s.method("unary", d.ServiceName, m.MethodName)
	}
	for _, m := range d.Streams {
		kind := "server_stream"
		if m.ClientStreams {
			kind = "bidi_stream"
		}
		s.method(kind, d.ServiceName, m.StreamName)
	}
}

// method returns what is known of an RPC; the first call makes it. It is called before anything is served.
func (s *Server) method(kind, service, name string) *method {
	full := "/" + service + "/" + name
	m := s.methods[full]
	if m == nil {
		m = &method{name: full, learner: learnerRules(s.cfg.LearnerServesReads)[full], waits: waitingMethods()[full]}
		m.class = serving.ClassOf(full)
		meters := func() *metrics.RPC { return s.cfg.Metrics.RPC(kind, service, name) }
		if lateServices()[service] {
			m.late = meters
		} else {
			m.meters = meters()
		}
		s.methods[full] = m
	}
	return m
}

// called returns what is known of an RPC that is being called.
func (s *Server) called(full string) *method {
	m := s.methods[full]
	if m.late != nil {
		m.once.Do(func() { m.meters = m.late() })
	}
	return m
}
