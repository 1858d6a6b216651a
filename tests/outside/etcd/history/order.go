package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// never is the return time of a write with an unknown outcome, which can take effect at any time after it was sent.
const never = math.MaxInt64

// order returns the calls one after another, with the writes in the order of entries. No call precedes one that had
// returned before it began. A write with an unknown outcome gets the model's response if it has an entry, and is
// otherwise left out.
func order(calls []porcupine.Operation, entries []model.EtcdRequest) ([]porcupine.Operation, error) {
	s := newSequence(calls)
	s.placeReads()
	for i, entry := range entries {
		if !s.placeWrite(entry) {
			write := describe(entry, model.MaybeEtcdResponse{Persisted: true})
			return nil, fmt.Errorf("no call fits write %d of the WAL, %s; %s", i+1, write, s.obstacle())
		}
		s.placeReads()
	}
	if len(s.pending) > 0 && s.pending[0].Return != never {
		return nil, fmt.Errorf("a response does not fit the WAL; %s", s.obstacle())
	}
	return s.placed, nil
}

// sequence builds that order.
type sequence struct {
	state   model.EtcdState       // after the placed calls
	pending []porcupine.Operation // by return time
	placed  []porcupine.Operation
}

func newSequence(calls []porcupine.Operation) *sequence {
	s := &sequence{state: model.DeterministicModel(model.ModelKeys(calls)).Init().(model.EtcdState)}
	for _, call := range calls {
		failed := response(call).Error != ""
		if request(call).Type == model.Defragment || failed && request(call).IsRead() {
			continue // etcd's checker ignores these too
		}
		if failed {
			call.Return = never
		}
		s.pending = append(s.pending, call)
	}
	slices.SortFunc(s.pending, func(a, b porcupine.Operation) int {
		return cmp.Or(cmp.Compare(a.Return, b.Return), cmp.Compare(a.Call, b.Call))
	})
	return s
}

// placeReads places each read as early as possible, which can only help the calls that follow it.
func (s *sequence) placeReads() {
	for {
		i := s.find(func(call porcupine.Operation) bool {
			return request(call).IsRead() && s.fits(call, *request(call))
		})
		if i < 0 {
			return
		}
		s.place(i, *request(s.pending[i]))
	}
}

func (s *sequence) placeWrite(entry model.EtcdRequest) bool {
	i := s.find(func(call porcupine.Operation) bool { return sameWrite(*request(call), entry) && s.fits(call, entry) })
	if i >= 0 {
		s.place(i, entry)
	}
	return i >= 0
}

// find returns the index of the first accepted call that began before any pending call returned, or -1.
func (s *sequence) find(accept func(porcupine.Operation) bool) int {
	return slices.IndexFunc(s.pending, func(call porcupine.Operation) bool {
		return call.Call <= s.pending[0].Return && accept(call)
	})
}

// fits reports whether call could have got its response if r were applied next.
func (s *sequence) fits(call porcupine.Operation, r model.EtcdRequest) bool {
	_, expected := s.state.Step(r)
	return call.Return == never || model.Match(expected, response(call))
}

func (s *sequence) place(i int, r model.EtcdRequest) {
	next, output := s.state.Step(r)
	if s.pending[i].Return != never {
		output = response(s.pending[i])
	}
	// A call lasts a second, because etcd's validator can shorten it by a nanosecond for each later write.
	const second = int64(time.Second)
	at := int64(len(s.placed)) * second
	s.placed = append(s.placed, porcupine.Operation{Input: r, Output: output, Call: at + 1, Return: at + second})
	s.state, s.pending = next, slices.Delete(s.pending, i, i+1)
}

// obstacle describes the call that had to be placed soonest.
func (s *sequence) obstacle() string {
	if len(s.pending) == 0 {
		return "no call is left"
	}
	call := s.pending[0]
	return fmt.Sprintf("at revision %d, the earliest call that is left is %s, sent at %d ns",
		s.state.Revision, describe(*request(call), response(call)), call.Call)
}

// sameWrite reports whether entry can stem from the request r.
func sameWrite(r, entry model.EtcdRequest) bool {
	if r.Type != entry.Type {
		return false
	}
	switch r.Type {
	case model.Txn:
		return slices.Equal(r.Txn.Conditions, entry.Txn.Conditions) &&
			slices.Equal(r.Txn.OperationsOnSuccess, entry.Txn.OperationsOnSuccess) &&
			slices.Equal(r.Txn.OperationsOnFailure, entry.Txn.OperationsOnFailure)
	case model.LeaseGrant:
		return r.LeaseGrant.LeaseID == 0 || *r.LeaseGrant == *entry.LeaseGrant // a failed call never learns the ID
	case model.LeaseRevoke:
		return *r.LeaseRevoke == *entry.LeaseRevoke
	case model.Compact:
		return *r.Compact == *entry.Compact
	}
	return false
}

func request(call porcupine.Operation) *model.EtcdRequest { return new(call.Input.(model.EtcdRequest)) }

func response(call porcupine.Operation) model.MaybeEtcdResponse {
	return call.Output.(model.MaybeEtcdResponse)
}

func describe(r model.EtcdRequest, output model.MaybeEtcdResponse) string {
	return model.NonDeterministicModel(nil).DescribeOperation(r, output)
}
