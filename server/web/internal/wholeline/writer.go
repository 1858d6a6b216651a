// Package wholeline sends each line of a JSON stream in one write, within a memory budget that all streams share.
//
// etcd sends a response as one HTTP chunk. Clients such as OpenStack's etcd3gw parse each chunk by itself, and stop
// without an error at one that is incomplete. A line is therefore collected from its parts, and is split only if it
// is long and cannot fit the budget.
package wholeline

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"
)

// Writer writes the lines of one stream. It is not safe for concurrent use.
type Writer struct {
	write func([]byte) error
	claim claim
	parts [][]byte // of the current line, not yet written
	bytes int64    // in parts
	size  int64    // the sum of the parts' estimates
	torn  bool     // the beginning of the current line has been written
}

// NewWriter returns a Writer that passes each line to write.
func (b *Budget) NewWriter(write func([]byte) error) *Writer {
	return &Writer{write: write, claim: claim{budget: b}}
}

// Add appends the result of encode to the current line, and writes the line if this part is its last. It waits for
// memory before it calls encode; size is a lower estimate of the result's length. After an error, call Discard.
func (w *Writer) Add(ctx context.Context, size int, last bool, encode func() ([]byte, error)) error {
	w.size += int64(size)
	if need := w.bytes + int64(size); !w.torn && need > w.claim.budget.freeBytes {
		if err := w.reserve(ctx, need, last); err != nil {
			return err
		}
	}
	part, err := encode()
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	if w.torn {
		w.torn, w.size = !last, 0
		return w.write(part)
	}
	w.parts, w.bytes = append(w.parts, part), w.bytes+int64(len(part))
	if w.claim.bytes > 0 {
		w.claim.set(w.bytes)
	}
	if !last {
		return nil
	}
	if len(w.parts) > 1 {
		part = slices.Concat(w.parts...)
	}
	w.parts = nil
	w.claim.beginWrite()
	defer w.Discard()
	return w.write(part)
}

// reserve raises the claim to need. If there will be no room for a long line, it writes the line so far, and the rest
// of the line needs no claim.
func (w *Writer) reserve(ctx context.Context, need int64, last bool) error {
	err := w.claim.grow(ctx, need-w.claim.bytes)
	if !errors.Is(err, errNoRoom) {
		return err
	}
	if w.size <= w.claim.budget.wholeBytes {
		w.claim.set(need) // the next line waits for this one, unless its client stops reading too
		return nil
	}
	if len(w.parts) > 0 || !last {
		w.claim.budget.log.Warn("a JSON watch response does not fit the memory limit, and is sent in several chunks; "+
			"raise the limit if a client cannot read that", zap.Int64("bytes-max", w.claim.budget.bytesMax))
	}
	w.torn = true
	w.claim.beginWrite()
	defer w.Discard()
	for _, part := range w.parts {
		if err := w.write(part); err != nil {
			return err
		}
	}
	return nil
}

// Torn reports whether the beginning of a line has been written, but not its end.
func (w *Writer) Torn() bool { return w.torn }

// Discard drops the unwritten parts of the current line, and releases their memory.
func (w *Writer) Discard() {
	w.parts, w.bytes, w.size = nil, 0, 0
	w.claim.release()
}
