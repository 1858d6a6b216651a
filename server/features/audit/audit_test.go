package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/stages/wire"
)

// disk is an output that can block, and that is full after room bytes unless room is negative.
type disk struct {
	bytes.Buffer
	blocked chan struct{}
	room    int
}

func (d *disk) Write(p []byte) (int, error) {
	if d.blocked != nil {
		<-d.blocked
	}
	if d.room < 0 {
		return d.Buffer.Write(p)
	}
	n, _ := d.Buffer.Write(p[:min(len(p), d.room)])
	d.room -= n
	if n < len(p) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func (*disk) Close() error { return nil }

type hot struct{ request any }

func (h hot) AuditedRequest() any { return h.request }

func call(l *Log, method string, request any, err error) {
	calls := l.Calls(func(context.Context) {})
	_, c := calls.Begin(context.Background(), method)
	c.Received(request)
	calls.End(c, nil, err)
}

func put(l *Log, key string) {
	call(l, pb.KV_Put_FullMethodName, hot{&wire.PutRequest{Key: []byte(key)}}, nil)
}

func logged(t *testing.T, level Level, calls func(*Log)) string {
	t.Helper()
	d := &disk{room: -1}
	l := New(d, level)
	calls(l)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return d.String()
}

func TestKeysSurviveEncoding(t *testing.T) {
	for _, key := range []string{"/plain", "\x00\n\"\\\u2028", "\xff\xfe", "\ufffd", "\u009b2J\u202e\U000e0001"} {
		var line struct {
			Keys []struct {
				Key    string
				Base64 []byte `json:"key_base64"`
			}
		}
		text := logged(t, Writes, func(l *Log) { put(l, key) })
		if err := json.Unmarshal([]byte(text), &line); err != nil || line.Keys[0].Key+string(line.Keys[0].Base64) != key {
			t.Errorf("%q became %s (%v)", key, text, err)
		}
		if strings.ContainsAny(text, "\u009b\u202e\u2028") {
			t.Errorf("%q could control a terminal", text)
		}
	}
}

func TestALineIsBoundedAndListsWritesFirst(t *testing.T) {
	for _, size := range []int{1, 64, 1 << 20} {
		txn := &wire.TxnRequest{
			Compare: slices.Repeat([]wire.Compare{{Key: make([]byte, size)}}, 1000),
			Success: []wire.RequestOp{{Put: &wire.PutRequest{Key: []byte("written")}}},
		}
		got := logged(t, Writes, func(l *Log) { call(l, pb.KV_Txn_FullMethodName, hot{txn}, nil) })
		if len(got) > 192<<10 || !strings.Contains(got, `"written"`) || !strings.Contains(got, `"truncated":true`) {
			t.Errorf("keys of %d bytes: a line of %d bytes: %.200s", size, len(got), got)
		}
	}
}

func TestOneBranchCannotHideOrPassForAnother(t *testing.T) {
	written := []wire.RequestOp{{Put: &wire.PutRequest{Key: []byte("written")}}}
	txn := &wire.TxnRequest{
		Success: slices.Repeat([]wire.RequestOp{{Put: &wire.PutRequest{Key: make([]byte, keyBytesMax)}}}, 8),
		Failure: []wire.RequestOp{{Txn: &wire.TxnRequest{Success: written}}},
	}
	got := logged(t, Writes, func(l *Log) { call(l, pb.KV_Txn_FullMethodName, hot{txn}, nil) })
	if !strings.Contains(got, `"branch":"else.then","key":"written"`) {
		t.Errorf("the line ends with %s", got[len(got)-200:])
	}
}

func TestAnErrorsTextIsLoggedOnlyIfItIsConstant(t *testing.T) {
	got := logged(t, Admin, func(l *Log) {
		call(l, pb.Auth_UserAdd_FullMethodName, nil, errors.New("cannot parse hunter2"))
		call(l, pb.Auth_UserAdd_FullMethodName, nil, rpctypes.ErrGRPCUserAlreadyExist)
	})
	if strings.Contains(got, "hunter2") || !strings.Contains(got, "user name already exists") {
		t.Error(got)
	}
}

func TestLostLinesAreCountedAndMarked(t *testing.T) {
	const calls = 2000 // of 4 KiB: more than the queue holds
	for name, d := range map[string]*disk{"slow": {room: -1, blocked: make(chan struct{})}, "full": {room: 10000}} {
		l := New(d, Writes)
		for range calls {
			put(l, strings.Repeat("k", keyBytesMax))
		}
		if d.blocked != nil {
			close(d.blocked)
		}
		for l.writer.Sync() != nil {
			continue
		}
		d.room = -1
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		var written, marked uint64
		for text := range strings.Lines(d.String()) {
			var line struct {
				Lost uint64 `json:"lost_lines"`
			}
			if json.Unmarshal([]byte(text), &line) == nil && line.Lost == 0 {
				written++
			}
			marked += line.Lost
		}
		if marked == 0 || marked != l.Lost() || written+marked != calls {
			t.Errorf("a %s disk: %d lines written, %d marked and %d counted as lost", name, written, marked, l.Lost())
		}
	}
}
