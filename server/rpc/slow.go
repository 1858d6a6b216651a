package rpc

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc/peer"

	"sluice/internal/text"
	"sluice/server/rpc/internal/requesttext"
	"sluice/server/rpc/response"
	"sluice/stages/wire"
)

const debugLevel = zapcore.DebugLevel

// rangeDone meters a Range and logs a slow one.
func (s *Server) rangeDone(r *wire.RangeRequest, start time.Time, out *response.Message, err error) {
	took := s.cfg.Now().Sub(start)
	s.meters.ranges.Observe(took, err == nil)
	if reachedStore(err) {
		s.meters.storeRanges.Observe(took, err == nil)
	}
	if took > s.WarnApply() {
		response := ""
		if err == nil {
			response = fmt.Sprintf("range_response_count:%d size:%d", out.CountFields(2), out.Len())
		}
		s.logSlowRead("read-only range ", requesttext.Range(r), response, took, err)
	}
}

// readTxnDone does so for a read-only txn.
func (s *Server) readTxnDone(r *wire.TxnRequest, start time.Time, out *response.Message, err error) {
	took := s.cfg.Now().Sub(start)
	s.meters.readTxns.Observe(took, err == nil || denied(err)) // as in etcd
	if took > s.WarnApply() {
		response := ""
		if err == nil {
			response = fmt.Sprintf("responses:<%d> size:%d", out.CountFields(3), out.Len())
		}
		s.logSlowRead("read-only txn ", requesttext.Txn(r), response, took, err)
	}
}

// logSlowRead writes the line that the reference's operators look for.
//
// Rule: contract/operations.md section 6.3.
func (s *Server) logSlowRead(prefix, request, response string, took time.Duration, err error) {
	s.meters.slow.Add(1)
	fields := []zap.Field{
		zap.Duration("took", took), zap.Duration("expected-duration", s.WarnApply()),
		zap.String("prefix", prefix), zap.String("request", text.ClipRequest(request)),
		zap.String("response", response),
	}
	if err != nil {
		fields = append(fields, zap.Error(err))
	}
	s.logger.Warn("apply request took too long", fields...)
}

// logStats writes the line of a slow unary call, and at debug level of every one. Only KV calls are told in
// detail; values never are.
//
// Rule: contract/operations.md section 6.3.
func (s *Server) logStats(
	ctx context.Context, m *method, start time.Time, took time.Duration, c *call, r *response.Message,
) {
	level := zapcore.DebugLevel
	if took > s.WarnUnary() {
		level = zapcore.WarnLevel
	}
	remote := "No remote client info."
	if p, ok := peer.FromContext(ctx); ok {
		remote = p.Addr.String()
	}
	st := statsOf(c, r)
	s.logger.Log(level, "request stats",
		zap.Time("start time", start), zap.Duration("time spent", took), zap.String("remote", remote),
		zap.String("response type", m.name),
		zap.Int64("request count", st.requests), zap.Int64("request size", st.requestBytes),
		zap.Int64("response count", st.responses), zap.Int64("response size", st.responseBytes),
		zap.String("request content", text.ClipRequest(st.content)))
}

// callStats is what a "request stats" line tells of a KV call; -1 stands for unknown.
type callStats struct {
	requests, requestBytes, responses, responseBytes int64
	content                                          string
}

func statsOf(c *call, r *response.Message) callStats {
	st := callStats{requests: -1, requestBytes: -1, responses: -1, responseBytes: -1}
	if c == nil || c.kind == callCompact {
		return st
	}
	st.requests, st.requestBytes, st.responses, st.responseBytes = 0, int64(c.bytes), 0, 0
	if r != nil {
		st.responseBytes = int64(r.Len())
	}
	switch c.kind {
	case callRange:
		st.content = requesttext.Range(&c.rng)
		if r != nil {
			st.responses = r.CountFields(2)
		}
	case callPut:
		st.requests, st.content = 1, requesttext.Put(&c.put)
	case callDelete:
		st.content = requesttext.Delete(&c.del)
	case callTxn:
		st.requests, st.content = int64(len(c.txn.Success)+len(c.txn.Failure)), requesttext.Txn(&c.txn)
	}
	return st
}
