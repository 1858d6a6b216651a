package rpc

import (
	"errors"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"sluice/stages/apply"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
)

// errorDomain is whose reasons the details of a refusal name.
const errorDomain = "sluice"

// Gates that are not propose's.
const (
	gateQuota  propose.Gate = "quota-backend-bytes"
	gateAnswer propose.Gate = "answer-bytes"
)

// refusal is the gate that has refused a request, nil if err is no refusal.
func (s *Server) refusal(err error) *propose.Refused {
	var r *propose.Refused
	switch {
	case errors.As(err, &r):
		return r
	case errors.Is(err, propose.ErrRequestTooLarge):
		return &propose.Refused{Gate: propose.GateRequestBytes, Limit: s.cfg.RequestBytesMax}
	case errors.Is(err, apply.ErrNoSpace):
		return &propose.Refused{Gate: gateQuota} // it was refused where it was applied
	case errors.Is(err, mvcc.ErrAnswerTooLarge):
		return &propose.Refused{Gate: gateAnswer, Limit: s.cfg.ResponseBytesMax}
	}
	return nil
}

// explained counts a refusal, and adds to its status which gate refused and when to try again. Code and text are the
// reference's, by which clients know the error.
func (s *Server) explained(client, err error) error {
	r := s.refusal(err)
	if r == nil {
		return client
	}
	s.cfg.Metrics.Own.Refused.WithLabelValues(string(r.Gate)).Inc()
	info := &errdetails.ErrorInfo{
		Reason: strings.ToUpper(strings.ReplaceAll(string(r.Gate), "-", "_")), Domain: errorDomain,
		Metadata: map[string]string{"gate": string(r.Gate)},
	}
	if r.Limit > 0 {
		info.Metadata["limit"] = strconv.FormatInt(r.Limit, 10)
	}
	if r.Value > 0 {
		info.Metadata["value"] = strconv.FormatInt(r.Value, 10)
	}
	if r.Share != "" {
		info.Metadata["share"] = strings.ToValidUTF8(r.Share, "\ufffd")
	}
	details := []protoadapt.MessageV1{protoadapt.MessageV1Of(info)}
	if r.Retry > 0 {
		details = append(details, protoadapt.MessageV1Of(&errdetails.RetryInfo{RetryDelay: durationpb.New(r.Retry)}))
	}
	st, failed := status.Convert(client).WithDetails(details...)
	if failed != nil {
		return client // the code and the text say what matters
	}
	return st.Err()
}

// exceedsMemory is the error of a read whose response does not fit the memory limit.
func (s *Server) exceedsMemory() error {
	client := status.Errorf(codes.ResourceExhausted,
		"%s: the member's memory limit allows a response of %d bytes; read fewer keys at a time or raise the limit",
		status.Convert(errAnswerTooLarge).Message(), s.cfg.ResponseBytesMax)
	return s.explained(client, mvcc.ErrAnswerTooLarge)
}

// appliedWithoutResponse is the error of a write that took effect but whose response is too large to send.
func (s *Server) appliedWithoutResponse(revision int64) error {
	client := status.Errorf(codes.ResourceExhausted,
		"%s: the change was made at revision %d, but its response is too large to send",
		status.Convert(errAnswerTooLarge).Message(), revision)
	return s.explained(client, mvcc.ErrAnswerTooLarge)
}
