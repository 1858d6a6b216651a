//go:build integration || long

package conformance

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// grpcForm returns the headers, the messages' flags and the trailers of a call. A response that has only trailers shows
// them as headers.
func (s *party) grpcForm(ctx context.Context, c h2Call) (f wireForm) {
	ctx, cancel := context.WithTimeout(ctx, wait.Limit)
	defer cancel()
	transport := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, c.method, s.Client+c.path, struct{ io.Reader }{bytes.NewReader(c.body)})
	if err != nil {
		return wireForm{"error: " + err.Error()}
	}
	for i := 0; i < len(c.headers); i += 2 {
		req.Header.Add(c.headers[i], c.headers[i+1])
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return wireForm{"error: " + err.Error()}
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return wireForm{"error: " + err.Error()}
	}
	const undecodable = "grpc: failed to unmarshal the received message"
	if strings.HasPrefix(resp.Header.Get("Grpc-Message"), undecodable) {
		resp.Header.Set("Grpc-Message", undecodable) // the decoder's words follow, which vary between builds of etcd
	}
	f.add("%s", resp.Status)
	f.addFields("header", resp.Header)
	for len(data) >= 5 {
		f.add("message with flag %d", data[0])
		data = data[min(len(data), 5+int(binary.BigEndian.Uint32(data[1:]))):]
	}
	f.addFields("trailer", resp.Trailer)
	return f
}

// unaryCalls has an empty request for each unary method, of which some succeed and some are refused.
func unaryCalls() (calls []h2Call) {
	for _, service := range []grpc.ServiceDesc{
		pb.KV_ServiceDesc, pb.Lease_ServiceDesc, pb.Cluster_ServiceDesc, pb.Maintenance_ServiceDesc, pb.Auth_ServiceDesc,
	} {
		for _, m := range service.Methods {
			path := "/" + service.ServiceName + "/" + m.MethodName
			calls = append(calls, h2Call{m.MethodName, "POST", path, frame(0, nil), grpcHeaders()})
		}
	}
	return calls
}

func TestFormOfGRPCResponses(t *testing.T) {
	t.Parallel()
	p := pairUp(t)
	get := encoded(t, &pb.RangeRequest{Key: []byte("k")})
	put := encoded(t, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)})
	renewal := frame(0, encoded(t, &pb.LeaseKeepAliveRequest{ID: 7}))
	calls := slices.Concat([]h2Call{
		{"large put", "POST", pb.KV_Put_FullMethodName, frame(0, put), grpcHeaders()},
		{"range stream", "POST", pb.KV_RangeStream_FullMethodName, frame(0, get), grpcHeaders()},
		{"refused range stream", "POST", pb.KV_RangeStream_FullMethodName, frame(0, nil), grpcHeaders()},
		{"renewals", "POST", pb.Lease_LeaseKeepAlive_FullMethodName, slices.Concat(renewal, renewal), grpcHeaders()},
	}, framings(get), oddHeaders(get), oddPaths(get), unaryCalls())
	// Malformed requests are an exception: see "HTTP and gRPC" in docs/differences.md, and TestParityHTTP2.
	notOneMessage := []string{"no body", "half a frame head", "half a frame", "two frames", "frame and rest"}
	for _, c := range calls {
		if testkit.Transport() == "grpc-go" && slices.Contains(notOneMessage, c.name) {
			continue
		}
		sameForm(t, p, c.name+" "+c.path, func(s *party) wireForm { return s.grpcForm(t.Context(), c) })
	}
}
