package history

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// ErrUndecided: porcupine found no verdict in the time allowed.
var ErrUndecided = errors.New("history: linearizability undecided in time")

// Linearizable returns an error unless one order of the operations explains every answer and respects real
// time. changes are all changes of the store from revision 2 on. It gives up after patience.
func Linearizable(ops []Operation, changes []Change, patience time.Duration) error {
	s, err := settle(ops, changes)
	if err != nil {
		return err
	}
	var list []porcupine.Operation
	end := int64(math.MinInt64)
	for _, o := range s.operations {
		end = max(end, o.Call, o.Return)
	}
	for _, o := range s.operations {
		p := porcupine.Operation{ClientId: o.Client, Input: o, Call: o.Call, Return: o.Return, Output: o.Response}
		if o.Outcome == Unknown {
			p.Return = end + 1 // it may take effect at any later time
		}
		list = append(list, p)
	}
	for _, group := range s.foreign {
		list = append(list, porcupine.Operation{Input: group, Call: math.MinInt64, Return: end + 1})
	}
	for i := range list {
		list[i].ClientId = i // unknown operations outlive their client's next one: nobody is one client
	}
	verdict, info := porcupine.CheckOperationsVerbose(model(), list, patience)
	switch verdict {
	case porcupine.Ok:
		return nil
	case porcupine.Unknown:
		return ErrUndecided
	}
	return fmt.Errorf("history: not linearizable: %s", culprit(list, info))
}

// culprit names the first operations that the longest explanation leaves out.
func culprit(list []porcupine.Operation, info porcupine.LinearizationInfo) string {
	longest := []int(nil)
	for _, partial := range info.PartialLinearizations() {
		for _, l := range partial {
			if len(l) > len(longest) {
				longest = l
			}
		}
	}
	in := make([]bool, len(list))
	for _, i := range longest {
		in[i] = true
	}
	left := []int{}
	for i := range list {
		if !in[i] {
			left = append(left, i)
		}
	}
	slices.SortFunc(left, func(a, b int) int { return int(min(max(list[a].Return-list[b].Return, -1), 1)) })
	var lines []string
	for _, i := range left[:min(len(left), 5)] {
		lines = append(lines, fmt.Sprintf("[%d, %d] %s", list[i].Call, list[i].Return, describe(list[i].Input)))
	}
	return fmt.Sprintf("%d of %d operations fit; next:\n%s", len(longest), len(list), strings.Join(lines, "\n"))
}

func describe(input any) string {
	if o, ok := input.(Operation); ok {
		return fmt.Sprintf("client %d: %+v -> %+v", o.Client, o.Request, o.Response)
	}
	return fmt.Sprintf("by nobody: %+v", input)
}

// store is a state of the model: the keys in order. It is never changed, only replaced.
type store struct {
	revision int64
	kvs      []KV
}

func (s *store) find(key string) (int, bool) {
	return slices.BinarySearchFunc(s.kvs, key, func(kv KV, key string) int { return strings.Compare(kv.Key, key) })
}

func (s *store) mod(key string) int64 {
	if i, ok := s.find(key); ok {
		return s.kvs[i].Mod
	}
	return 0
}

// with returns the store after the writes, which make one revision.
func (s *store) with(writes []Write) *store {
	n := &store{revision: s.revision + 1, kvs: slices.Clone(s.kvs)}
	for _, w := range writes {
		i, ok := n.find(w.Key)
		switch {
		case w.Delete && ok:
			n.kvs = slices.Delete(n.kvs, i, i+1)
		case w.Delete:
		case ok:
			kv := n.kvs[i]
			kv.Value, kv.Mod, kv.Version = w.Value, n.revision, kv.Version+1
			n.kvs[i] = kv
		default:
			n.kvs = slices.Insert(n.kvs, i, KV{Key: w.Key, Value: w.Value, Create: n.revision, Mod: n.revision, Version: 1})
		}
	}
	return n
}

func (s *store) shows(key string, kvs []KV) bool {
	if key == "" {
		return slices.Equal(s.kvs, kvs)
	}
	i, ok := s.find(key)
	if !ok {
		return len(kvs) == 0
	}
	return len(kvs) == 1 && kvs[0] == s.kvs[i]
}

// step returns the store after o, false when o's answer does not fit s.
func (s *store) step(o Operation) (*store, bool) {
	r, a := o.Request, o.Response
	switch r.Kind {
	case Put:
		return s.wrote(r.Then, a.Revision)
	case Delete:
		if _, ok := s.find(r.Key); ok {
			n, fits := s.wrote([]Write{{Key: r.Key, Delete: true}}, a.Revision)
			return n, fits && a.Deleted == 1
		}
		return s, a.Deleted == 0 && a.Revision == s.revision
	case Get:
		return s, a.Revision == s.revision && s.shows(r.Key, a.KVs)
	case Txn:
		if s.mod(r.Key) != r.Mod {
			return s, !a.Succeeded && a.Revision == s.revision && s.shows(r.Key, a.KVs)
		}
		if !a.Succeeded {
			return s, false
		}
		return s.wrote(r.Then, a.Revision)
	}
	panic(fmt.Sprintf("history: unknown kind %d", r.Kind))
}

func (s *store) wrote(writes []Write, revision int64) (*store, bool) {
	if revision != s.revision+1 {
		return s, false
	}
	return s.with(writes), true
}

func model() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return &store{revision: 1} },
		Step: func(state, input, _ any) (bool, any) {
			s := state.(*store)
			if group, ok := input.([]Change); ok {
				n, fits := s.wrote(writesOf(group), group[0].Revision)
				return fits, n
			}
			n, fits := s.step(input.(Operation))
			return fits, n
		},
		Equal: func(a, b any) bool {
			x, y := a.(*store), b.(*store)
			return x.revision == y.revision && slices.Equal(x.kvs, y.kvs)
		},
		DescribeOperation: func(input, _ any) string { return describe(input) },
		DescribeState:     func(state any) string { return fmt.Sprintf("%+v", *state.(*store)) },
	}
}

func writesOf(group []Change) (writes []Write) {
	for _, c := range group {
		writes = append(writes, Write{Key: c.Key, Value: c.Value, Delete: c.Delete})
	}
	return writes
}
