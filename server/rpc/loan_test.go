package rpc

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/runtime/bubble"
	"sluice/stages/apply/mvcc"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
)

const loanBudget = 64 << 20

// borrower begins an answer that borrows, with all of a budget.
func borrower(t *testing.T) (*answer, *budget) {
	t.Helper()
	b := newBudget(loanBudget, time.Minute, time.Now)
	g, err := b.acquire(t.Context(), turn{}, loanBudget, NewPoisonPool())
	if err != nil {
		t.Fatal(err)
	}
	g.native = true
	a := newAnswer(g, loanBudget)
	a.counted(g, courtesy.Pace{})
	a.borrows(new(mvcc.View))
	return a, b
}

func wantRepaid(t *testing.T, l *loan, b *budget) {
	t.Helper()
	if free, _, grants := b.state(); free != loanBudget || grants != 0 || l.owed != 0 {
		t.Errorf("%d bytes of the budget are out, in %d grants; %d chunks are owed", loanBudget-free, grants, l.owed)
	}
}

// However borrowed and copied records alternate, the answer is the same and its chunks are full.
func TestBorrowedAnswerIsTheSame(t *testing.T) {
	store := make([]byte, 4*chunkBytesMax)
	_, _ = rand.NewChaCha8([32]byte{}).Read(store)
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		a, b := borrower(t)
		l := a.loan
		var want []byte
		for spread, rare := 16<<rng.IntN(14), 1+rng.IntN(1000); len(want) < 8*chunkBytesMax; {
			record := store[rng.IntN(chunkBytesMax):][:borrowBytesMin+rng.IntN(spread)]
			switch rng.IntN(3 * rare) {
			case 0:
				a.Append(record)
				want = append(want, record...)
			case 1:
				want = append(want, record[:copy(a.Reserve(1+rng.IntN(len(a.spare))), record)]...)
			case 2:
				record = record[:rng.IntN(borrowBytesMin)]
				fallthrough
			default:
				a.Borrow(2, record)
				want = append(wire.AppendBytesHead(want, 2, len(record)), record...)
			}
		}
		r := a.done()
		if r.size != len(want) || !bytes.Equal(r.bufs.Materialize(), want) {
			t.Fatalf("seed %d: %d bytes, want %d, or they differ", seed, r.size, len(want))
		}
		for i, c := range r.bufs[:len(r.bufs)-1] {
			if c.Len() < chunkBytesMax-len(a.spare) || c.Len() > chunkBytesMax {
				t.Fatalf("seed %d: chunk %d has %d bytes", seed, i, c.Len())
			}
		}
		r.free()
		wantRepaid(t, l, b)
	}
}

// A client that does not read keeps the store's memory for loanTerm, and gets the right bytes after that too.
func TestLoanEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, b := borrower(t)
		l, record := a.loan, bytes.Repeat([]byte("v"), 10*chunkBytesMax)
		want := wire.AppendBytesField(nil, 2, record)
		a.Borrow(2, record)
		r := a.done()
		owes := func(after time.Duration, chunks int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.owed != chunks || (l.lender != nil) != (chunks > 0) {
				t.Errorf("%d chunks are owed to %p, want %d", l.owed, l.lender, chunks)
			}
		}
		owes(0, 11)
		got := r.bufs[:2].Materialize()
		r.bufs[:2].Free()
		owes(loanTerm-1, 9)
		owes(1, 0)
		clear(record)
		if !bytes.Equal(append(got, r.bufs[2:].Materialize()...), want) {
			t.Error("the answer has changed with the store's memory")
		}
		r.bufs[2:].Free()
		wantRepaid(t, l, b)
	})
}

// What is never sent gives its share back, and so does what is too large to be.
func TestLoanDropped(t *testing.T) {
	for _, drop := range []func(*answer){(*answer).drop, func(a *answer) { a.done().free() }} {
		a, b := borrower(t)
		l := a.loan
		a.Borrow(2, make([]byte, 3*chunkBytesMax))
		drop(a)
		wantRepaid(t, l, b)
	}
	a, b := borrower(t)
	a.max = 4 * chunkBytesMax
	for range 3 {
		a.Borrow(2, make([]byte, 3*chunkBytesMax))
	}
	if !a.tooLarge() || len(a.bufs) > 4 {
		t.Errorf("%d bytes in %d chunks", a.size, len(a.bufs))
	}
	a.drop()
	wantRepaid(t, a.loan, b)
}

// An answer that waits for its client shows the values of its revision, though the store has long used their memory
// for others where it could.
func TestBorrowedValuesOutliveTheirKeys(t *testing.T) {
	const keys = 40
	s := newServer(t)
	fill(t, s, keys)
	a, _ := borrower(t)
	v := s.m.View()
	a.borrows(v.KV)
	err := v.KV.Range(&wire.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}, a)
	v.Release()
	if err != nil || a.loan.owed < keys {
		t.Fatalf("%d chunks are borrowed, %v", a.loan.owed, err)
	}
	kv, other := s.kv(t), make([]byte, 100<<10)
	for i := range 3 * keys {
		key := fmt.Appendf(nil, "k%03d", i%keys)
		if _, err := kv.Put(within(t), &pb.PutRequest{Key: key, Value: other}); err != nil {
			t.Fatal(err)
		}
		if i%10 == 0 {
			runtime.GC()
		}
	}
	r, got := a.done(), new(pb.RangeResponse)
	defer r.free()
	if err := proto.Unmarshal(r.bufs.Materialize(), got); err != nil || len(got.Kvs) != keys {
		t.Fatalf("%d keys, %v", len(got.Kvs), err)
	}
	for _, x := range got.Kvs {
		if bytes.Count(x.Value, []byte("v")) != len(other) {
			t.Fatalf("the value of %s has changed", x.Key)
		}
	}
}
