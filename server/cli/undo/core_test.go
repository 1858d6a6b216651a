package undo

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"sluice/server/cli/cmdline"
)

// store is a model of a server's keys.
type store map[string]*mvccpb.KeyValue

func randomStore(r *rand.Rand) store {
	s := store{}
	for range r.IntN(400) {
		key := fmt.Sprint(r.IntN(400))
		s[key] = &mvccpb.KeyValue{
			Key: []byte(key), Value: make([]byte, 300*r.IntN(3)), Lease: r.Int64N(2), ModRevision: 1 + r.Int64N(100),
		}
	}
	return s
}

// failingAfter yields n records and then fails, unless n is negative.
func (s store) failingAfter(n int, failure error) records {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		for i, key := range slices.Sorted(maps.Keys(s)) {
			if i == n {
				break
			}
			if !yield(s[key], nil) {
				return
			}
		}
		if n >= 0 {
			yield(nil, failure)
		}
	}
}

func (s store) records() records { return s.failingAfter(-1, nil) }

// The server has random limits, loses some responses, and has another writer.
func TestEveryKeyIsRevertedOrReported(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		server, target, foreign := randomStore(r), randomStore(r), store{}
		opsMax, bytesMax, revision := 1+r.IntN(200), 500<<r.IntN(10), int64(100)
		changes, err := difference(server.records(), target.records())
		if err != nil {
			t.Fatal(err)
		}
		core := newCore(changes)
		for batch := core.next(); len(batch) > 0; batch = core.next() {
			revision += 2
			if r.IntN(4) == 0 {
				key := batch[r.IntN(len(batch))].key
				server[string(key)] = &mvccpb.KeyValue{Key: key, Value: []byte("foreign"), ModRevision: revision - 1}
				foreign[string(key)] = server[string(key)]
			}
			switch {
			case len(batch) > opsMax:
				core.refusedOps(batch)
			case proto.Size(transaction(batch)) > bytesMax:
				core.refusedSize(batch)
			case server.commit(batch, revision) && r.IntN(4) > 0:
				core.committed(batch)
			default:
				var present []*mvccpb.KeyValue
				for _, c := range batch {
					present = append(present, server[string(c.key)])
				}
				core.guardFailed(batch, present)
			}
		}
		want := maps.Clone(target)
		for _, c := range changes {
			key := string(c.key)
			switch {
			case c.outcome == tooLarge && proto.Size(transaction([]*change{c})) > bytesMax:
				want[key] = c.now
			case c.outcome == conflict && foreign[key] != nil, c.outcome == reverted && foreign[key] == nil:
			default:
				t.Fatalf("seed %d: key %s is %s", seed, key, c.outcome)
			}
		}
		maps.Copy(want, foreign)
		maps.DeleteFunc(want, func(_ string, kv *mvccpb.KeyValue) bool { return kv == nil })
		if !maps.EqualFunc(server, want, sameContent) {
			t.Fatalf("seed %d: the keys differ from the target and the other writer's", seed)
		}
	}
}

// commit runs the transaction of batch.
func (s store) commit(batch []*change, revision int64) bool {
	txn := transaction(batch)
	for _, guard := range txn.Compare {
		if s[string(guard.Key)].GetModRevision() != guard.GetModRevision() {
			return false
		}
	}
	for _, op := range txn.Success {
		if put := op.GetRequestPut(); put != nil {
			s[string(put.Key)] = &mvccpb.KeyValue{Key: put.Key, Value: put.Value, Lease: put.Lease, ModRevision: revision}
		} else {
			delete(s, string(op.GetRequestDeleteRange().Key))
		}
	}
	return true
}

// A short target would otherwise look like keys to delete.
func TestAFailedReadGivesNoDifference(t *testing.T) {
	r, failure := rand.New(rand.NewPCG(1, 0)), errors.New("read failed")
	a, b := randomStore(r), randomStore(r)
	for n := range len(a) + 1 {
		for _, sides := range [][2]records{
			{a.failingAfter(n, failure), b.records()}, {b.records(), a.failingAfter(n, failure)},
			{a.failingAfter(n, failure), store{}.records()},
		} {
			if changes, err := difference(sides[0], sides[1]); !errors.Is(err, failure) || changes != nil {
				t.Fatalf("after %d records: got %d changes and %v", n, len(changes), err)
			}
		}
	}
}

func TestBatchesFitTheDefaultLimitsAndStartWithDeletions(t *testing.T) {
	for _, valueBytes := range []int{0, 100_000} {
		var changes []*change
		for i := range 300 {
			kv := &mvccpb.KeyValue{Value: make([]byte, valueBytes), ModRevision: math.MaxInt64, Lease: -1}
			changes = append(changes, &change{key: fmt.Appendf(nil, "%0200d", i), now: kv, target: kv, outcome: pending})
		}
		changes[299].target = nil
		core := newCore(changes)
		if first := core.next()[0]; first != changes[299] {
			t.Errorf("the first change is to %s", first.action())
		}
		for batch := core.next(); len(batch) > 0; batch = core.next() {
			if size := proto.Size(transaction(batch)); len(batch) > batchOpsMax || size > batchBytesMax {
				t.Fatalf("a batch has %d changes and %d bytes", len(batch), size)
			}
			core.committed(batch)
		}
	}
}

func TestPrefixSpans(t *testing.T) {
	for prefix, want := range map[string][2]string{
		"": {"\x00", "\x00"}, "a/": {"a/", "a0"}, "a\xff": {"a\xff", "b"}, "\xff\xff": {"\xff\xff", "\x00"},
	} {
		if got := prefixSpan(prefix); string(got.key) != want[0] || string(got.end) != want[1] {
			t.Errorf("%q: got [%q, %q), want %q", prefix, got.key, got.end, want)
		}
	}
}

func TestASelectionHasEachKeyOnce(t *testing.T) {
	words := []string{"\x00", "\x00\x00", "a", "a/", "a/b", "a0", "a\xff", "b", "\xff", "\xff\xff"}
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		var spans []span
		for range 1 + r.IntN(4) {
			word := words[r.IntN(len(words))]
			spans = append(spans, []span{{key: []byte(word)}, prefixSpan(word), prefixSpan(word[1:])}[r.IntN(3)])
		}
		all := newSelection(spans)
		for _, word := range words {
			key := []byte(word)
			lacks := func(s span) bool { return !s.contains(key) }
			want := len(slices.DeleteFunc(slices.Clone(spans), lacks)) > 0
			times := len(slices.DeleteFunc(slices.Clone(all), lacks))
			if all.contains(key) != want || times > 1 || want && (times == 0 || lacks(all.cover())) {
				t.Fatalf("%q became %q, which has %q %d times", spans, all, key, times)
			}
		}
	}
}

func TestPrintedKeysCanBeTypedBack(t *testing.T) {
	for _, key := range []string{"a", "", "a b", `"a"`, `a\n`, "\x1b[2J\xff", "é"} {
		text := printable([]byte(key))
		if got, err := parseKey(text); got != key || err != nil || strings.ContainsAny(text, "\x1b\n") {
			t.Errorf("%q is printed as %s, which reads as %q, %v", key, text, got, err)
		}
	}
}

func TestInvalidArgumentsAreRefusedBeforeConnecting(t *testing.T) {
	for args, want := range map[string]string{
		"history":                                "either one key or --prefix",
		"history a b":                            "either one key or --prefix",
		"history a --prefix=b":                   "either one key or --prefix",
		`history ""`:                             "the key is empty",
		`history "a`:                             "not a valid quoted string",
		"history a --from-revision=-1":           "from 1 up",
		"revert --to-revision=2":                 "--prefix is required",
		"revert --prefix= --to-revision=2":       "to revert every key",
		"revert --prefix=a":                      "--to-revision or --from is required",
		"revert --prefix=a --to-revision=0":      "from 1 up",
		"revert --prefix=a --from=":              "it is empty",
		"revert --prefix=a --to-time=noon":       "want a duration",
		"history k --timeline=h":                 "need --from with an archive",
		"revert --prefix=a --from=f --history=h": "need --from with an archive",
		"revert --prefix=a --from=. --to-revision=2 --to-time=2030-01-01T00:00:00Z": "only one of",
		"history a --since=1h":                           "need --from with an archive",
		"history a --from=backup.db":                     "neither a URL nor a directory",
		"history a --from=. --since=1/2/2027":            "ambiguous",
		"history a --from=. --since=1h --until=2h":       "--until is before --since",
		"revert --exact-key= --to-revision=2":            "the key is empty",
		"revert --key=a --to-revision=2":                 "use --exact-key",
		"revert --namespace=":                            "not a namespace name",
		"revert --namespace=shop/":                       "not a namespace name",
		"revert --namespace=a --namespace=b":             "only once",
		"revert --namespace=a --exact-key=b":             "not with --prefix or --exact-key",
		"revert --namespace=a --to-time=1h":              "need --from with an archive",
		"revert --exact-key=a --from=f --etcd-prefix=/b": "needs --namespace",
		"revert --prefix=a --from=f --apply no":          `unexpected argument "no"`,
	} {
		words, cmd := strings.Fields(args), History()
		if words[0] == "revert" {
			cmd = Revert()
		}
		var stdout, stderr bytes.Buffer
		code, _ := cmdline.Run(t.Context(), cmd, words[1:], []string{"ETCD_DATA_DIR=" + t.TempDir()}, &stdout, &stderr)
		if code != 2 || !strings.Contains(stderr.String(), want) || stdout.Len() > 0 {
			t.Errorf("%s: exit code %d and %q, want %d and %q", args, code, stderr.String(), 2, want)
		}
	}
}
