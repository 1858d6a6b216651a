package history

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// world is a correct store whose clients' operations overlap: an operation takes effect at some moment
// between its call and its return, some never get an answer, some of those never take effect.
type world struct {
	rng     *rand.Rand
	now     int64
	model   *store
	changes []Change
	ops     []Operation
	values  int
}

func newWorld(seed uint64) *world {
	return &world{rng: rand.New(rand.NewPCG(seed, 7)), model: &store{revision: 1}}
}

func (w *world) value() string { w.values++; return fmt.Sprint("v", w.values) }

func (w *world) request() Request {
	key := string(rune('a' + w.rng.IntN(4)))
	switch w.rng.IntN(6) {
	case 0:
		return Request{Kind: Delete, Key: key}
	case 1:
		return Request{Kind: Get, Key: key}
	case 2:
		return Request{Kind: Get}
	case 3:
		mod := w.model.mod(key)
		if w.rng.IntN(3) == 0 {
			mod++
		}
		return Request{Kind: Txn, Key: key, Mod: mod, Then: []Write{{Key: key, Value: w.value()}, {Key: "e", Delete: true}}}
	default:
		return Request{Kind: Put, Then: []Write{{Key: key, Value: w.value()}}}
	}
}

// apply carries r out and returns the answer.
func (w *world) apply(r Request) Response {
	s := w.model
	a := Response{Revision: s.revision}
	switch r.Kind {
	case Put:
		w.write(r.Then)
	case Delete:
		if s.mod(r.Key) != 0 {
			a.Deleted = 1
			w.write([]Write{{Key: r.Key, Delete: true}})
		}
	case Get:
		a.KVs = shown(s, r.Key)
	case Txn:
		if a.Succeeded = s.mod(r.Key) == r.Mod; a.Succeeded {
			w.write(r.Then)
		} else {
			a.KVs = shown(s, r.Key)
		}
	}
	a.Revision = w.model.revision
	return a
}

func shown(s *store, key string) []KV {
	if key == "" {
		return slices.Clone(s.kvs)
	}
	if i, ok := s.find(key); ok {
		return []KV{s.kvs[i]}
	}
	return nil
}

func (w *world) write(writes []Write) {
	before := w.model
	w.model = before.with(writes)
	for _, x := range writes {
		c := Change{Revision: w.model.revision, Key: x.Key, Value: x.Value, Delete: x.Delete}
		if x.Delete && before.mod(x.Key) == 0 {
			continue
		}
		if i, ok := w.model.find(x.Key); ok {
			c.Create, c.Version = w.model.kvs[i].Create, w.model.kvs[i].Version
		}
		w.changes = append(w.changes, c)
	}
}

// run makes n operations of 5 clients.
func (w *world) run(n int) *world {
	free := make([]int64, 5) // when each client's last operation returned
	for range n {
		client := w.rng.IntN(len(free))
		w.now += 1 + w.rng.Int64N(3)
		call := max(free[client]+1, w.now-w.rng.Int64N(10))
		w.now = max(w.now, call)
		o := Operation{Client: client, Request: w.request(), Call: call, Outcome: Known}
		switch w.rng.IntN(12) {
		case 0:
			o.Outcome = Unknown
			free[client] = call
		case 1:
			o.Outcome = Unknown
			free[client] = call
			w.ops = append(w.ops, o)
			continue // it never took effect
		case 2:
			o.Outcome = Refused
			w.ops = append(w.ops, o)
			continue
		}
		answer := w.apply(o.Request)
		if o.Outcome == Known {
			o.Response, o.Return = answer, w.now+w.rng.Int64N(10)
			free[client] = o.Return
		}
		w.ops = append(w.ops, o)
	}
	return w
}

// What a correct store does is accepted, with overlapping and unknown operations and with changes that none
// of the clients made.
func TestCorrectHistoriesAreAccepted(t *testing.T) {
	for seed := range uint64(40) {
		w := newWorld(seed).run(100)
		w.write([]Write{{Key: "a", Value: "by a lease"}, {Key: "z", Value: "too"}})
		w.run(100)
		if err := Linearizable(w.ops, w.changes, time.Minute); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if err := Durable(w.ops, w.changes, 0); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// planted is a fault put into a correct history, and the checker that must find it.
type planted struct {
	name  string
	check func(w *world) error
	plant func(w *world) bool // false: this history has no place for it
}

func linearizable(w *world) error { return Linearizable(w.ops, w.changes, time.Minute) }
func durable(w *world) error      { return Durable(w.ops, w.changes, 0) }

// pick returns an operation that fits, in the middle of the history.
func pick(w *world, fits func(o *Operation) bool) *Operation {
	for i := len(w.ops) / 3; i < len(w.ops); i++ {
		if fits(&w.ops[i]) {
			return &w.ops[i]
		}
	}
	return nil
}

func known(k Kind) func(o *Operation) bool {
	return func(o *Operation) bool { return o.Request.Kind == k && o.Outcome == Known }
}

var plantedFaults = []planted{
	{"a stale read", linearizable, func(w *world) bool {
		// The whole store as an earlier read saw it, long before.
		first := pick(w, func(o *Operation) bool { return known(Get)(o) && o.Request.Key == "" })
		if first == nil {
			return false
		}
		last := w.ops[len(w.ops)-1]
		w.ops = append(w.ops, Operation{Client: 9, Request: Request{Kind: Get}, Outcome: Known,
			Response: first.Response, Call: last.Call + 1000, Return: last.Call + 1001})
		return w.model.revision > first.Response.Revision
	}},
	{"a value of nobody", linearizable, func(w *world) bool {
		o := pick(w, func(o *Operation) bool { return known(Get)(o) && len(o.Response.KVs) > 0 })
		if o == nil {
			return false
		}
		o.Response.KVs = slices.Clone(o.Response.KVs)
		o.Response.KVs[0].Value = "?"
		return true
	}},
	{"a transaction that saw another mod revision", linearizable, func(w *world) bool {
		o := pick(w, func(o *Operation) bool { return known(Txn)(o) && o.Response.Succeeded })
		if o == nil {
			return false
		}
		o.Request.Mod += 1000
		return true
	}},
	{"a revision given twice", linearizable, func(w *world) bool {
		o := pick(w, known(Put))
		if o == nil {
			return false
		}
		o.Response.Revision--
		return true
	}},
	{"an answer from before the call", linearizable, func(w *world) bool {
		o := pick(w, known(Put))
		if o == nil {
			return false
		}
		o.Call, o.Return = math.MaxInt64/2, math.MaxInt64/2+1 // others of later revisions returned before
		return o.Response.Revision < w.model.revision
	}},
	{"an acknowledged write lost", durable, func(w *world) bool {
		o := pick(w, known(Put))
		if o == nil {
			return false
		}
		w.changes = slices.DeleteFunc(w.changes, func(c Change) bool { return c.Revision == o.Response.Revision })
		return true
	}},
	{"an acknowledged write replaced", durable, func(w *world) bool {
		o := pick(w, known(Put))
		if o == nil {
			return false
		}
		for i := range w.changes {
			if w.changes[i].Revision == o.Response.Revision {
				w.changes[i].Value = "?"
			}
		}
		return true
	}},
	{"a version skipped", durable, func(w *world) bool {
		for i := range w.changes {
			if w.changes[i].Version > 1 {
				w.changes[i].Version++
				return true
			}
		}
		return false
	}},
	{"a deleted key deleted again", durable, func(w *world) bool {
		for _, c := range w.changes {
			if c.Delete {
				again := c
				again.Revision = w.model.revision + 1
				w.changes = append(w.changes, Change{Revision: again.Revision, Key: "never", Delete: true})
				return true
			}
		}
		return false
	}},
}

// Each checker finds the fault it is there for.
func TestPlantedFaultsAreFound(t *testing.T) {
	for _, p := range plantedFaults {
		t.Run(strings.ReplaceAll(p.name, " ", "-"), func(t *testing.T) {
			found := 0
			for seed := range uint64(10) {
				w := newWorld(seed).run(120)
				if !p.plant(w) {
					continue
				}
				if p.check(w) == nil {
					t.Fatalf("seed %d: %s was not found", seed, p.name)
				}
				found++
			}
			if found == 0 {
				t.Fatalf("no history had a place for %s", p.name)
			}
		})
	}
}

// watchOf delivers the changes from a revision in responses of random size, none torn.
func watchOf(w *world, key string, from int64) Watch {
	out := Watch{Key: key, From: from}
	for i := 0; i < len(w.changes); {
		n := i + 1
		for n < len(w.changes) && (w.changes[n].Revision == w.changes[i].Revision || w.rng.IntN(3) > 0) {
			n++
		}
		var r WatchResponse
		for _, c := range w.changes[i:n] {
			if c.Revision >= from && (key == "" || c.Key == key) {
				r.Changes = append(r.Changes, c)
			}
		}
		r.Revision = w.changes[n-1].Revision
		if len(r.Changes) > 0 {
			out.Responses = append(out.Responses, r)
		}
		if n == len(w.changes) || w.changes[n].Revision > r.Revision {
			out.Responses = append(out.Responses, WatchResponse{Revision: r.Revision, Progress: true})
		}
		i = n
	}
	return out
}

func TestWatched(t *testing.T) {
	w := newWorld(3).run(200)
	last := w.model.revision
	whole := func() Watch { return watchOf(w, "", 1) }
	for _, good := range []Watch{whole(), watchOf(w, "a", 1), watchOf(w, "", 20), {From: last + 1}} {
		if err := Watched(good, w.changes, last); err != nil {
			t.Fatal(err)
		}
	}
	events := func(x *Watch) *WatchResponse {
		i := slices.IndexFunc(x.Responses, func(r WatchResponse) bool {
			return len(r.Changes) > 2 && r.Changes[0].Revision < r.Changes[1].Revision
		})
		x.Responses[i].Changes = slices.Clone(x.Responses[i].Changes)
		return &x.Responses[i]
	}
	for name, spoil := range map[string]func(x *Watch){
		"missing":       func(x *Watch) { r := events(x); r.Changes = slices.Delete(r.Changes, 1, 2) },
		"repeated":      func(x *Watch) { r := events(x); r.Changes = slices.Insert(r.Changes, 1, r.Changes[0]) },
		"reordered":     func(x *Watch) { r := events(x); r.Changes[0], r.Changes[1] = r.Changes[1], r.Changes[0] },
		"another value": func(x *Watch) { events(x).Changes[0].Value = "?" },
		"short":         func(x *Watch) { x.Responses = x.Responses[:len(x.Responses)/2] },
		"early progress": func(x *Watch) {
			x.Responses = slices.Insert(x.Responses, 0, WatchResponse{Revision: last, Progress: true})
		},
		"header behind": func(x *Watch) { events(x).Revision = 1 },
	} {
		x := whole()
		spoil(&x)
		if Watched(x, w.changes, last) == nil {
			t.Errorf("%s: not found", name)
		}
	}
}

// A revision of several changes in two responses is torn.
func TestTornRevision(t *testing.T) {
	changes := []Change{
		{Revision: 2, Key: "a", Value: "1", Create: 2, Version: 1}, {Revision: 2, Key: "b", Value: "2", Create: 2, Version: 1},
	}
	torn := Watch{From: 1, Responses: []WatchResponse{{Revision: 2, Changes: changes[:1]}, {Revision: 2, Changes: changes[1:]}}}
	if Watched(torn, changes, 2) == nil {
		t.Fatal("not found")
	}
}

// The judge must know every revision.
func TestGapInTheChanges(t *testing.T) {
	if err := Linearizable(nil, []Change{{Revision: 3}}, time.Minute); err == nil {
		t.Fatal("a gap was accepted")
	}
}
