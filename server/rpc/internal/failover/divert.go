package failover

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/server/h2"
)

const (
	// reconnectWait is how long a diverted client may take to reconnect: four round trips of a long link, with a margin.
	reconnectWait = 2 * time.Second
	// burst is how long all connections of a diverted client are refused. It keeps one that connects by chance from
	// taking the refusal that is meant for another.
	burst = 100 * time.Millisecond
	// holdOff is how long all connections of a diverted client are refused while other members serve. Processes that
	// share a host and a library look like one client, so counting their connections would admit the wrong ones.
	holdOff = 10 * time.Second
	// decodedBytesMax bounds the requests that are decoded before authentication. Decoding can multiply a size by 50.
	decodedBytesMax = 32 << 10
	// recoveryPoll is how often a waiting connection checks whether the member serves again.
	recoveryPoll = 20 * time.Millisecond
)

// Diverter implements h2.Diverter for a member. It is safe for concurrent use.
//
// Each diverted connection causes at least one failed handshake, which makes a pick_first balancer move on. The client
// is held off for longer only while other members serve, and never if it uses grpc-go: that would lock out etcdctl on
// the same host.
type Diverter struct {
	// Impaired reports whether the member refuses any calls.
	Impaired func() bool
	// Refusal returns the reason for which the member would refuse a call, or nil.
	Refusal func(method string, serializable bool) error
	// ServedElsewhere reports whether there is evidence that other members serve, and this one is not about to.
	ServedElsewhere func() bool

	mu      sync.Mutex
	clients map[string]diverted
	sweptAt time.Time
}

type diverted struct {
	at          time.Time // of the latest diversion
	connections int       // that have not come back yet
	usesGo      bool      // so its handshake looks like etcdctl's
}

// Active implements h2.Diverter.
func (d *Diverter) Active() bool { return d.Impaired() }

// Divert implements h2.Diverter. Calls of etcd's Go client are refused instead, because those errors name the cause
// and make it repeat writes of any size. They never cost a handshake, which would look like that of etcdctl.
func (d *Diverter) Divert(ctx context.Context, client, method string, request []byte) (reason string) {
	if _, isClientV3 := h2.Incoming(ctx, rpctypes.MetadataClientAPIVersionKey); isClientV3 {
		return ""
	}
	err := d.Refusal(method, serializable(method, request))
	if err == nil {
		return ""
	}
	now := time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.Sub(d.sweptAt) > reconnectWait {
		maps.DeleteFunc(d.clients, func(_ string, c diverted) bool { return now.Sub(c.at) > holdOff })
		d.sweptAt = now
	}
	if d.clients == nil {
		d.clients = map[string]diverted{}
	}
	c := d.clients[client]
	if now.Sub(c.at) > reconnectWait {
		c.connections = 0
	}
	agent, _ := h2.Incoming(ctx, "user-agent")
	d.clients[client] = diverted{at: now, connections: c.connections + 1, usesGo: strings.Contains(agent, "grpc-go/")}
	return status.Convert(err).Message()
}

// Admit implements h2.Diverter. Without evidence that another endpoint would serve the client, its connection first
// waits for the member to recover, as it would at an etcd member that is starting.
func (d *Diverter) Admit(client string) bool {
	d.mu.Lock()
	c := d.clients[client]
	age := time.Since(c.at)
	refuse := age < burst || c.connections > 0 && age < reconnectWait
	if c.connections > 0 {
		c.connections--
		d.clients[client] = c
	}
	d.mu.Unlock()
	if !refuse {
		return c.usesGo || age >= holdOff || !d.ServedElsewhere()
	}
	for d.Impaired() {
		if d.ServedElsewhere() || time.Since(c.at) >= reconnectWait {
			return false
		}
		time.Sleep(recoveryPoll)
	}
	return true
}

// serializable reports whether a request may be a serializable read. A compressed or malformed one counts as such, so
// that its handler decides. A large one is not decoded, and counts as an ordinary call.
func serializable(method string, request []byte) bool {
	if len(request) > decodedBytesMax {
		return false
	}
	switch method {
	case pb.KV_Range_FullMethodName:
		var r pb.RangeRequest
		return request == nil || proto.Unmarshal(request, &r) != nil || r.GetSerializable()
	case pb.KV_Txn_FullMethodName:
		var r pb.TxnRequest
		if proto.Unmarshal(request, &r) != nil {
			return true
		}
		return !slices.ContainsFunc(slices.Concat(r.GetSuccess(), r.GetFailure()), func(op *pb.RequestOp) bool {
			return !op.GetRequestRange().GetSerializable()
		})
	}
	return false
}
