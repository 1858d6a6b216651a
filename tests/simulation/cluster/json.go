package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// jsonPaths are the paths below /v3/ of the methods that the simulation's clients call.
var jsonPaths = map[string]string{
	"Range": "kv/range", "Put": "kv/put", "DeleteRange": "kv/deleterange", "Txn": "kv/txn", "Compact": "kv/compaction",
	"Watch": "watch", "LeaseGrant": "lease/grant", "LeaseRevoke": "lease/revoke", "LeaseKeepAlive": "lease/keepalive",
	"Lock": "lock/lock", "Unlock": "lock/unlock", "Campaign": "election/campaign", "Resign": "election/resign",
	"Authenticate": "auth/authenticate", "MemberUpdate": "cluster/member/update", "Alarm": "maintenance/alarm",
}

// JSON returns a connection that makes gRPC calls through the JSON gateway at url.
func (h *Host) JSON(url string) grpc.ClientConnInterface { return jsonConn{h, url} }

type jsonConn struct {
	host *Host
	url  string
}

// jsonError is how the gateway reports a failure.
type jsonError struct {
	Code    codes.Code `json:"code"`
	Message string     `json:"message"`
}

// post returns the body of a successful response.
func (c jsonConn) post(ctx context.Context, method string, body []byte) (io.ReadCloser, error) {
	md, _ := metadata.FromOutgoingContext(ctx)
	url := c.url + "/v3/" + jsonPaths[method[strings.LastIndex(method, "/")+1:]]
	token := strings.Join(md.Get(rpctypes.TokenFieldNameGRPC), "")
	response, err := c.host.request(ctx, http.MethodPost, url, token, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer func() { _ = response.Body.Close() }()
	var failure struct {
		jsonError
		Stream *jsonError `json:"error"`
	}
	text, _ := io.ReadAll(response.Body) // the status is reported in any case
	_ = json.Unmarshal(text, &failure)
	if failure.Stream != nil && failure.Stream.Code != codes.OK {
		failure.jsonError = *failure.Stream
	}
	if failure.Code == codes.OK {
		return nil, status.Errorf(codes.Unavailable, "%s: %s", response.Status, text)
	}
	return nil, status.Error(failure.Code, failure.Message)
}

func (c jsonConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	text, err := protojson.Marshal(request.(proto.Message))
	if err != nil {
		return err
	}
	body, err := c.post(ctx, method, text)
	if err != nil {
		return err
	}
	text, err = io.ReadAll(body)
	if err := errors.Join(err, body.Close()); err != nil {
		return err
	}
	return protojson.Unmarshal(text, response.(proto.Message))
}

func (c jsonConn) NewStream(
	ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return &jsonStream{ctx: ctx, conn: c, method: method}, nil
}

// jsonStream posts the messages that were sent when the next one is to be received. One goroutine uses it.
type jsonStream struct {
	grpc.ClientStream // nil: the other methods are not called

	ctx    context.Context
	conn   jsonConn
	method string

	unsent    []byte
	responses *json.Decoder
}

func (s *jsonStream) SendMsg(m any) (err error) {
	s.unsent, err = protojson.MarshalOptions{}.MarshalAppend(s.unsent, m.(proto.Message))
	return err
}

func (s *jsonStream) RecvMsg(m any) error {
	if len(s.unsent) > 0 {
		body, err := s.conn.post(s.ctx, s.method, s.unsent)
		if err != nil {
			return err
		}
		context.AfterFunc(s.ctx, func() { _ = body.Close() })
		s.unsent, s.responses = nil, json.NewDecoder(body)
	}
	var line struct {
		Result json.RawMessage `json:"result"`
		Error  *jsonError      `json:"error"`
	}
	if err := s.responses.Decode(&line); err != nil {
		return err
	}
	if line.Error != nil {
		return status.Error(line.Error.Code, line.Error.Message)
	}
	return protojson.Unmarshal(line.Result, m.(proto.Message))
}
