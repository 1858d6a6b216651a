package response

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"sluice/server/conn/clientconn"
	"sluice/stages/apply/mvcc"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/longtest"
)

const loanBudget = 64 << 20

// borrower starts a borrowing response that holds a whole budget.
func borrower(t *testing.T) (*Builder, *Budget) {
	t.Helper()
	b := NewBudget(loanBudget, time.Minute, time.Now)
	g, err := b.Acquire(t.Context(), Requester{Caller: clientconn.Caller{Native: true}}, loanBudget, NewPoisonPool())
	if err != nil {
		t.Fatal(err)
	}
	a := NewBuilder(g, loanBudget)
	a.UseGrant(g, courtesy.Pace{})
	a.BorrowFrom(new(mvcc.View))
	return a, b
}

func wantReleased(t *testing.T, l *loan, b *Budget) {
	t.Helper()
	if free, _, grants := b.Usage(); free != loanBudget || grants != 0 || l.pending != 0 {
		t.Errorf("%d bytes held in %d grants, %d chunks pending", loanBudget-free, grants, l.pending)
	}
}

// Any mix of borrowed and copied records yields the same bytes, in full chunks.
func TestBorrowedResponseIsTheSame(t *testing.T) {
	store := make([]byte, 4*chunkBytesMax)
	_, _ = rand.NewChaCha8([32]byte{}).Read(store)
	for seed := range longtest.Pick[uint64](30, 200) {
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
		r := a.Finish()
		if r.size != len(want) || !bytes.Equal(r.bufs.Materialize(), want) {
			t.Fatalf("seed %d: %d bytes, want %d, or they differ", seed, r.size, len(want))
		}
		for i, c := range r.bufs[:len(r.bufs)-1] {
			if c.Len() < chunkBytesMax-len(a.spare) || c.Len() > chunkBytesMax {
				t.Fatalf("seed %d: chunk %d has %d bytes", seed, i, c.Len())
			}
		}
		r.Free()
		wantReleased(t, l, b)
	}
}

// An unread response pins the store's memory for loanTimeout only, and stays correct afterwards.
func TestLoanEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, b := borrower(t)
		l, record := a.loan, bytes.Repeat([]byte("v"), 10*chunkBytesMax)
		want := wire.AppendBytesField(nil, 2, record)
		a.Borrow(2, record)
		r := a.Finish()
		wantPending := func(after time.Duration, chunks int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.pending != chunks || (l.view != nil) != (chunks > 0) {
				t.Errorf("%d chunks are owed to %p, want %d", l.pending, l.view, chunks)
			}
		}
		wantPending(0, 11)
		got := r.bufs[:2].Materialize()
		r.bufs[:2].Free()
		wantPending(loanTimeout-1, 9)
		wantPending(1, 0)
		clear(record)
		if !bytes.Equal(append(got, r.bufs[2:].Materialize()...), want) {
			t.Error("the response has changed with the store's memory")
		}
		r.bufs[2:].Free()
		wantReleased(t, l, b)
	})
}

// Discarded, unsent and oversized responses release their grants.
func TestLoanDropped(t *testing.T) {
	for _, discard := range []func(*Builder){(*Builder).Discard, func(a *Builder) { a.Finish().Free() }} {
		a, b := borrower(t)
		l := a.loan
		a.Borrow(2, make([]byte, 3*chunkBytesMax))
		discard(a)
		wantReleased(t, l, b)
	}
	a, b := borrower(t)
	a.max = 4 * chunkBytesMax
	for range 3 {
		a.Borrow(2, make([]byte, 3*chunkBytesMax))
	}
	if !a.TooLarge() || len(a.bufs) > 4 {
		t.Errorf("%d bytes in %d chunks", a.size, len(a.bufs))
	}
	a.Discard()
	wantReleased(t, a.loan, b)
}
