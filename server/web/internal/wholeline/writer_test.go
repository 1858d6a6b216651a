package wholeline

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const (
	partBytes   = 1 << 10
	budgetParts = 100
	freeParts   = 3
	wholeParts  = 10
)

func newBudget() *Budget {
	b := NewBudget(budgetParts*partBytes, zap.NewNop())
	b.freeBytes, b.wholeBytes = freeParts*partBytes, wholeParts*partBytes
	return b
}

// addLine adds a line of so many parts. It calls encoding before each.
func addLine(ctx context.Context, w *Writer, parts int, encoding func()) error {
	for i := range parts {
		err := w.Add(ctx, partBytes, i == parts-1, func() ([]byte, error) {
			encoding()
			return bytes.Repeat([]byte{byte(i)}, partBytes), nil
		})
		if err != nil {
			w.Discard()
			return err
		}
	}
	return nil
}

// countWrites sends a line of so many parts, checks its content, and returns the number of writes.
func countWrites(t *testing.T, b *Budget, parts int) (writes int) {
	t.Helper()
	var line []byte
	w := b.NewWriter(func(p []byte) error {
		writes++
		line = append(line, p...)
		return nil
	})
	if err := addLine(t.Context(), w, parts, func() {}); err != nil || len(line) != parts*partBytes || w.Torn() {
		t.Fatalf("wrote %d bytes of %d parts: %v", len(line), parts, err)
	}
	for i, got := range line {
		if got != byte(i/partBytes) {
			t.Fatalf("byte %d is from part %d", i, got)
		}
	}
	return writes
}

// stall sends a line to a client that does not read until the test ends.
func stall(t *testing.T, b *Budget, parts int) {
	w := b.NewWriter(func([]byte) error {
		<-t.Context().Done()
		return t.Context().Err()
	})
	go func() { _ = addLine(t.Context(), w, parts, func() {}) }()
	synctest.Wait()
}

func TestOnlyALineAboveTheBudgetIsSplitAndLogged(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	b := newBudget()
	b.log = zap.New(core)
	for _, parts := range []int{1, 2, budgetParts, budgetParts + 1, 2 * budgetParts, budgetParts} {
		writes, warnings := countWrites(t, b, parts), len(logs.TakeAll())
		if split := parts > budgetParts; writes > 1 != split || warnings == 1 != split {
			t.Errorf("%d parts took %d writes and %d warnings", parts, writes, warnings)
		}
	}
	if writes := countWrites(t, NewBudget(0, zap.NewNop()), 10*budgetParts); writes != 1 {
		t.Errorf("without a limit, a line took %d writes", writes)
	}
}

func TestLinesTakeTurnsWithinTheBudgetAndStayWhole(t *testing.T) {
	for seed := range uint64(30) {
		bubble.Test(t, func(t *testing.T) {
			b := newBudget()
			b.freeBytes = 0
			var held atomic.Int64
			var streams sync.WaitGroup
			for stream := range uint64(64) {
				streams.Go(func() {
					rng, parts := rand.New(rand.NewPCG(seed, stream)), 0
					w := b.NewWriter(func(p []byte) error {
						if len(p) != parts*partBytes {
							t.Errorf("seed %d: a line of %d parts was split", seed, parts)
						}
						time.Sleep(time.Duration(rng.Int64N(int64(slowWrite))))
						held.Add(-int64(len(p) / partBytes))
						return nil
					})
					for range 3 {
						parts = 2 + rng.IntN(budgetParts-budgetParts/sharedDivisor-1)
						err := addLine(t.Context(), w, parts, func() {
							if n := held.Add(1); n > budgetParts {
								t.Errorf("seed %d: %d parts are held", seed, n)
							}
							time.Sleep(time.Duration(rng.IntN(3)) * time.Millisecond)
						})
						if err != nil {
							t.Error(err)
						}
					}
				})
			}
			streams.Wait()
		})
	}
}

func TestClientThatStopsReadingDelaysOthersOnlyOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b, began := newBudget(), time.Now()
		stall(t, b, 60)
		if writes := countWrites(t, b, 40); writes != 1 || time.Since(began) > 0 {
			t.Errorf("a line that fits took %d writes and %v", writes, time.Since(began))
		}
		for range 2 {
			if writes := countWrites(t, b, 41); writes == 1 || time.Since(began) != slowWrite {
				t.Errorf("a line that does not fit took %d writes, until %v", writes, time.Since(began))
			}
		}
	})
}

func TestSmallLineNeverWaits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b, began := newBudget(), time.Now()
		stall(t, b, budgetParts)
		if writes := countWrites(t, b, freeParts); writes != 1 || time.Since(began) > 0 {
			t.Errorf("it took %d writes and %v", writes, time.Since(began))
		}
	})
}

func TestClientsThatStopReadingNeverSplitAnotherClientsShortLine(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBudget()
		stall(t, b, 2*budgetParts)
		for range 6 {
			stall(t, b, wholeParts)
		}
		for parts := 1; parts <= wholeParts+1; parts++ {
			if writes := countWrites(t, b, parts); writes > 1 != (parts > wholeParts) {
				t.Errorf("%d parts took %d writes", parts, writes)
			}
		}
	})
}

func TestLinesExceedABlockedBudgetOneAtATime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBudget()
		b.freeBytes = 0
		stall(t, b, budgetParts)
		var held atomic.Int64
		var streams sync.WaitGroup
		for range 64 {
			w := b.NewWriter(func([]byte) error {
				time.Sleep(time.Second)
				held.Add(-wholeParts)
				return nil
			})
			streams.Go(func() {
				err := addLine(t.Context(), w, wholeParts, func() {
					if n := held.Add(1); n > wholeParts {
						t.Errorf("%d parts are held beyond the budget", n)
					}
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		streams.Wait()
	})
}

func TestStreamThatEndsWhileItWaitsWritesNothingAndKeepsNoMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBudget()
		stall(t, b, 60)
		ctx, cancel := context.WithCancel(t.Context())
		var streams sync.WaitGroup
		for range 2 { // one waits for memory, and the other for its turn
			w := b.NewWriter(func([]byte) error { return errors.New("a part was written") })
			streams.Go(func() {
				if err := addLine(ctx, w, 50, func() {}); !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			})
		}
		wait.Advance(time.Second)
		cancel()
		streams.Wait()
		if writes := countWrites(t, b, 40); writes != 1 {
			t.Errorf("a line that fits took %d writes", writes)
		}
	})
}
