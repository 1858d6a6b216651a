package audit

import (
	"context"
	"encoding/hex"
	"errors"
	"strconv"
	"sync"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/access/auditing"
	"sluice/server/access/caller"
	"sluice/tracing"
)

// These limits keep a line below 192 KiB, even if every byte is escaped.
const (
	keysMax      = 256
	keyBytesMax  = 4 << 10
	keysBytesMax = 16 << 10 // of all keys and range ends together
	nestingMax   = 8        // of the transactions that a branch names
	leasesMax    = 64
	nameBytesMax = 1 << 10
)

// Call is the context of an audited call, and collects its line.
type Call struct {
	caller.Tracker
	method string

	mu    sync.Mutex // guards the fields below; the receiver of a stream may outlive its handler
	level Level
	origin
	keys      []key
	leases    []int64
	keyBytes  []byte // backs the keys
	details   []detail
	truncated bool
	halved    bool // only half of the limits of keys may be used now
	revision  int64
	branch    string // that a transaction took
	trace     [16]byte
	result    string
	reason    string

	// Initial storage, so that a typical transaction allocates nothing more.
	keyRoom  [3]key
	byteRoom [192]byte
}

// origin is where a call comes from.
type origin struct{ via, client, certificate string }

type key struct {
	op, branch string
	name, end  []byte
}

type detail struct{ name, value string }

// Value implements context.Context.
func (c *Call) Value(k any) any {
	if k == (auditing.CallKey{}) {
		return c
	}
	return c.Tracker.Value(k)
}

func (l *Log) newCall(ctx context.Context, method string, level Level) *Call {
	c := &Call{method: method, level: level}
	c.Context, c.keys, c.keyBytes = ctx, c.keyRoom[:0], c.byteRoom[:0]
	return c
}

// Note implements auditing.Call.
func (c *Call) Note(name, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.note(name, value)
}

// SetRevision implements auditing.Call.
func (c *Call) SetRevision(revision int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.revision = revision
}

// SetTrace implements auditing.Call.
func (c *Call) SetTrace(id [16]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trace = id
}

// follow prefers the trace that the client has named in a traceparent header.
func (c *Call) follow(header string) {
	if parent, ok := tracing.ParseTraceparent(header); ok {
		c.trace = parent.Trace
	}
}

func (c *Call) note(name, value string) {
	if value != "" {
		c.details = append(c.details, detail{name, value})
	}
}

func (c *Call) addKey(op, branch string, name, end []byte) {
	count, size := keysMax, keysBytesMax
	if c.halved {
		count, size = count/2, size/2
	}
	if len(c.keys) >= count || len(c.keyBytes) >= size {
		c.truncated = true
		return
	}
	c.keys = append(c.keys, key{op, branch, c.keep(name, size), c.keep(end, size)})
}

// keep copies as much of b as fits into size bytes of keys, because a request's buffer is reused before the call ends.
func (c *Call) keep(b []byte, size int) []byte {
	start, n := len(c.keyBytes), min(len(b), keyBytesMax, size-len(c.keyBytes))
	c.truncated = c.truncated || n < len(b)
	c.keyBytes = append(c.keyBytes, b[:n]...)
	return c.keyBytes[start:]
}

// setError records the outcome of a gRPC call. A denial is logged at every level.
func (c *Call) setError(err error) {
	c.result = codes.OK.String()
	if err == nil {
		return
	}
	code := status.Code(err)
	if code == codes.Unknown {
		code = status.FromContextError(err).Code()
	}
	c.result = code.String()
	known, ok := errors.AsType[rpctypes.EtcdError](rpctypes.Error(err))
	if !ok {
		return
	}
	c.reason = known.Error()
	switch error(known) {
	case rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty, rpctypes.ErrUserNotFound, rpctypes.ErrInvalidAuthToken,
		rpctypes.ErrAuthFailed, rpctypes.ErrAuthOldRevision:
		c.level = Admin
	}
}

// MarshalLogObject implements zapcore.ObjectMarshaler. c.mu is held.
func (c *Call) MarshalLogObject(e zapcore.ObjectEncoder) error {
	user, proof := c.User()
	c.addText(e, "user", user)
	c.addText(e, "identified_by", string(proof))
	c.addText(e, "certificate", c.certificate)
	c.addText(e, "client", c.client)
	c.addText(e, "via", c.via)
	c.addText(e, "method", c.method)
	if len(c.keys) > 0 {
		_ = e.AddArray("keys", (*keyList)(c))
	}
	if len(c.leases) > 0 {
		_ = e.AddArray("leases", (*leaseList)(c))
	}
	for _, d := range c.details {
		c.addText(e, d.name, d.value)
	}
	c.addText(e, "branch", c.branch)
	e.AddString("result", c.result)
	c.addText(e, "error", c.reason)
	if c.revision != 0 {
		e.AddInt64("revision", c.revision)
	}
	if c.trace != [16]byte{} {
		e.AddString("trace_id", hex.EncodeToString(c.trace[:]))
	}
	if c.truncated {
		e.AddBool("truncated", true)
	}
	return nil
}

func (c *Call) addText(e zapcore.ObjectEncoder, name, value string) {
	if len(value) > nameBytesMax {
		value, c.truncated = value[:nameBytesMax], true
	}
	if value != "" {
		e.AddString(name, value)
	}
}

type (
	keyList   Call
	leaseList Call
)

func (c *keyList) MarshalLogArray(e zapcore.ArrayEncoder) error {
	for i := range c.keys {
		_ = e.AppendObject(&c.keys[i])
	}
	return nil
}

// MarshalLogArray writes hexadecimal IDs, as etcdctl does.
func (c *leaseList) MarshalLogArray(e zapcore.ArrayEncoder) error {
	for _, id := range c.leases {
		e.AppendString(strconv.FormatInt(id, 16))
	}
	return nil
}

func (k *key) MarshalLogObject(e zapcore.ObjectEncoder) error {
	e.AddString("op", k.op)
	if k.branch != "" {
		e.AddString("branch", k.branch)
	}
	addBytes(e, "key", "key_base64", k.name)
	if len(k.end) > 0 {
		addBytes(e, "end", "end_base64", k.end)
	}
	return nil
}

func addBytes(e zapcore.ObjectEncoder, textName, base64Name string, b []byte) {
	if utf8.Valid(b) {
		e.AddByteString(textName, b)
	} else {
		e.AddBinary(base64Name, b)
	}
}
