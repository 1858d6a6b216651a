package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

type (
	calls   = []porcupine.Operation
	entries = []model.EtcdRequest
)

func put(value string) model.EtcdRequest {
	options := model.PutOptions{Key: "k", Value: model.ToValueOrHash(value)}
	ops := []model.EtcdOperation{{Type: model.PutOperation, Put: options}}
	return model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: ops}}
}

func get(revision int64) model.EtcdRequest {
	r := &model.RangeRequest{RangeOptions: model.RangeOptions{Start: "k"}, Revision: revision}
	return model.EtcdRequest{Type: model.Range, Range: r}
}

func grant(id int64) model.EtcdRequest {
	return model.EtcdRequest{Type: model.LeaseGrant, LeaseGrant: &model.LeaseGrantRequest{LeaseID: id}}
}

// answered returns a call with the response of a store that has applied the earlier writes.
func answered(r model.EtcdRequest, sent, returned int64, earlier ...model.EtcdRequest) porcupine.Operation {
	state := model.DeterministicModel([]string{"k"}).Init().(model.EtcdState)
	for _, write := range earlier {
		state, _ = state.Step(write)
	}
	_, output := state.Step(r)
	return porcupine.Operation{Input: r, Output: output, Call: sent, Return: returned}
}

func timedOut(r model.EtcdRequest, sent int64) porcupine.Operation {
	output := model.MaybeEtcdResponse{Error: "timeout"}
	return porcupine.Operation{Input: r, Output: output, Call: sent, Return: sent + 1}
}

// checkCalls adds the read of the empty store that etcd's validator requires.
func checkCalls(history calls, wal entries, watches ...model.WatchOperation) error {
	client := report.ClientReport{KeyValue: append(calls{answered(get(0), 1, 2)}, history...), Watch: watches}
	return check(zap.NewNop(), validate.Config{}, []report.ClientReport{client}, wal)
}

func TestManyWritesWithAnUnknownOutcomeAreAccepted(t *testing.T) {
	history := calls{timedOut(put("lost"), 5), timedOut(grant(0), 6), timedOut(get(0), 7)}
	wal := entries{grant(7)}
	for i := range 60 {
		wal = append(wal, put(fmt.Sprint(i)))
		history = append(history, timedOut(put(fmt.Sprint(i)), int64(100-i)))
	}
	history = append(history, answered(get(0), 200, 201, wal[:30]...), answered(get(0), 202, 203, wal...))
	if err := checkCalls(history, wal); err != nil {
		t.Fatal(err)
	}
}

func TestIncorrectHistoriesAreRejected(t *testing.T) {
	a, b := put("a"), put("b")
	both := calls{answered(a, 10, 11), answered(b, 12, 13, a)}
	wrongPast := answered(get(0), 14, 15, a, b)
	wrongPast.Input = get(2)
	for name, c := range map[string]struct {
		history calls
		wal     entries
		want    string
	}{
		"a stale read":             {calls{answered(a, 10, 11), answered(get(0), 12, 13)}, entries{a}, "does not fit"},
		"a lost write":             {both, entries{a}, "does not fit"},
		"a write applied twice":    {calls{timedOut(a, 10)}, entries{a, a}, "no call fits write 2"},
		"a write that nobody sent": {calls{timedOut(a, 10)}, entries{b}, "no call fits write 1"},
		"a wrong revision":         {calls{answered(a, 10, 11, b)}, entries{a}, "no call fits write 1"},
		"writes in reverse":        {calls{answered(a, 10, 11, b), answered(b, 12, 13)}, entries{b, a}, "write 1"},
		"a read of the future":     {calls{answered(get(0), 10, 11, a), timedOut(a, 12)}, entries{a}, "write 1"},
		"a wrong old revision":     {append(slices.Clone(both), wrongPast), entries{a, b}, "serializable"},
		"a read that goes back": {
			calls{timedOut(a, 10), answered(get(0), 12, 13, a), answered(get(0), 14, 15)}, entries{a}, "does not fit",
		},
	} {
		if err := checkCalls(c.history, c.wal); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error with %q", name, err, c.want)
		}
	}
}

func TestWatchThatMissesAnEventIsRejected(t *testing.T) {
	wal := entries{put("a"), put("b")}
	history := calls{timedOut(wal[0], 10), timedOut(wal[1], 11)}
	var events []model.WatchEvent
	for _, event := range model.NewReplay(wal).Events {
		events = append(events, model.WatchEvent{PersistedEvent: event})
	}
	watch := func(events []model.WatchEvent) model.WatchOperation {
		responses := []model.WatchResponse{{Events: events, Revision: 3}}
		return model.WatchOperation{Request: model.WatchRequest{Key: "k", Revision: 1}, Responses: responses}
	}
	if err := checkCalls(history, wal, watch(events)); err != nil {
		t.Errorf("with both events: %v", err)
	}
	if err := checkCalls(history, wal, watch(events[1:])); err == nil || !strings.Contains(err.Error(), "watch") {
		t.Errorf("without the first event: got %v, want an error about the watch", err)
	}
}

func TestRepeatedCompactionsAtTheEndAreAccepted(t *testing.T) {
	compact := func(revision int64) model.EtcdRequest {
		return model.EtcdRequest{Type: model.Compact, Compact: &model.CompactRequest{Revision: revision}}
	}
	wal := entries{put("a"), compact(2), compact(1), compact(1), compact(1)}
	var history calls
	for i, write := range wal {
		history = append(history, answered(write, int64(10+2*i), int64(11+2*i), wal[:i]...))
	}
	if err := checkCalls(history, wal); err != nil {
		t.Error(err)
	}
}

// etcd's validator skips the watches and stale reads of such a history.
func TestWALWithoutWritesIsRejected(t *testing.T) {
	if err := checkCalls(nil, nil); err == nil || !strings.Contains(err.Error(), "no writes") {
		t.Errorf("got %v", err)
	}
}

func TestIncompleteInputIsRejected(t *testing.T) {
	for want, files := range map[string][]string{
		"no saved history": nil,
		"traffic.json":     {"saved/server-0/db"},
		"no watch events":  {"saved/server-0/db", "saved/traffic.json"},
	} {
		saved := fstest.MapFS{}
		for _, name := range files {
			saved[name] = &fstest.MapFile{Data: []byte("{}")}
		}
		root := t.TempDir()
		if err := os.CopyFS(root, saved); err != nil {
			t.Fatal(err)
		}
		if err := checkAll(root); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want an error with %q", files, err, want)
		}
	}
}
