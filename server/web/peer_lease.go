package web

import (
	"errors"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"sluice/stages/expire"
)

const notCaughtUp = "waiting for node to catch up its applied index has timed out"

// leaseBody reads the body of a lease request once this member has applied what is committed, so that a lease
// just granted is known here. When it is not ok the answer has been given.
func (p *peer) leaseBody(rw http.ResponseWriter, r *http.Request) (body []byte, ok bool) {
	if r.Method != http.MethodPost {
		http.Error(rw, "Method Not Allowed", http.StatusMethodNotAllowed)
		return nil, false
	}
	if body, ok = peerBody(rw, r); !ok {
		return nil, false
	}
	if p.Side.CaughtUp(r.Context()) != nil {
		http.Error(rw, notCaughtUp, http.StatusRequestTimeout)
		return nil, false
	}
	return body, true
}

// leaseFailed answers a lease request that was not carried out.
func leaseFailed(rw http.ResponseWriter, err error, notPrimary int) {
	switch {
	case errors.Is(err, expire.ErrNotFound):
		http.Error(rw, "lease not found", http.StatusNotFound)
	case errors.Is(err, expire.ErrNotPrimary):
		http.Error(rw, "not a primary lessor", notPrimary)
	default:
		http.Error(rw, err.Error(), http.StatusBadRequest)
	}
}

func (p *peer) renew(rw http.ResponseWriter, r *http.Request) {
	body, ok := p.leaseBody(rw, r)
	if !ok {
		return
	}
	req := &pb.LeaseKeepAliveRequest{}
	if proto.Unmarshal(body, req) != nil {
		http.Error(rw, "error unmarshalling request", http.StatusBadRequest)
		return
	}
	ttl, err := p.Side.RenewLease(r.Context(), req.ID)
	if err != nil {
		leaseFailed(rw, err, http.StatusBadRequest)
		return
	}
	leaseAnswer(rw, &pb.LeaseKeepAliveResponse{ID: req.ID, TTL: ttl}, 0)
}

// leaseField is the one field of the messages of /leases/internal: the request or answer of LeaseTimeToLive.
const leaseField = 1

func (p *peer) timeToLive(rw http.ResponseWriter, r *http.Request) {
	body, ok := p.leaseBody(rw, r)
	if !ok {
		return
	}
	req, ok := innerLease(body)
	if !ok {
		http.Error(rw, "error unmarshalling request", http.StatusBadRequest)
		return
	}
	granted, remaining, err := p.Side.LeaseTimeToLive(r.Context(), req.ID)
	if err != nil {
		leaseFailed(rw, err, http.StatusInternalServerError)
		return
	}
	out := &pb.LeaseTimeToLiveResponse{
		Header: &pb.ResponseHeader{}, ID: req.ID, TTL: remaining, GrantedTTL: granted,
	}
	if req.Keys {
		if out.Keys, err = p.Side.LeaseKeys(r.Context(), req.ID); err != nil {
			http.Error(rw, notCaughtUp, http.StatusRequestTimeout)
			return
		}
	}
	leaseAnswer(rw, out, leaseField)
}

// innerLease takes the request out of its wrapping message.
func innerLease(body []byte) (*pb.LeaseTimeToLiveRequest, bool) {
	var req *pb.LeaseTimeToLiveRequest
	for len(body) > 0 {
		num, typ, n := protowire.ConsumeTag(body)
		if n < 0 {
			return nil, false
		}
		size := protowire.ConsumeFieldValue(num, typ, body[n:])
		if size < 0 {
			return nil, false
		}
		if num == leaseField && typ == protowire.BytesType {
			inner, _ := protowire.ConsumeBytes(body[n:])
			req = &pb.LeaseTimeToLiveRequest{}
			if proto.Unmarshal(inner, req) != nil {
				return nil, false
			}
		}
		body = body[n+size:]
	}
	return req, req != nil
}

// leaseAnswer writes m, as a field of its wrapping message unless field is 0.
func leaseAnswer(rw http.ResponseWriter, m proto.Message, field protowire.Number) {
	out, err := proto.Marshal(m)
	if err != nil {
		panic("web: encode the answer to a lease request: " + err.Error()) // numbers and bytes
	}
	if field != 0 {
		out = protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), out)
	}
	rw.Header().Set("Content-Type", "application/protobuf")
	_, _ = rw.Write(out) // an asker that has left needs no answer
}
