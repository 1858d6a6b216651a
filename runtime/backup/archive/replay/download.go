package replay

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"sluice/internal/sleep"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
)

const (
	// The numbers of objects in flight. Segments are usually small, so latency limits a sequential reader.
	segmentsAhead = 16
	partsAhead    = 4
	// bytesAheadMax lowers those numbers while objects are large.
	bytesAheadMax = 4 << 20

	// retryTimeout is how long a request is retried. A store that has never responded gets firstRetryTimeout, because
	// its address is probably wrong.
	retryTimeout      = 5 * time.Minute
	firstRetryTimeout = 5 * time.Second
	retryDelayMax     = 10 * time.Second
	// readsMax is how often an object is downloaded before it counts as damaged.
	readsMax = 3
)

// objectError is an object that is missing or damaged. Other errors, such as a timeout, say nothing about the archive.
type objectError struct {
	name    string
	problem error
}

func (e *objectError) Error() string { return fmt.Sprintf("object %s %v", e.name, e.problem) }
func (e *objectError) Unwrap() error { return e.problem }

var errMissing = errors.New("is missing")

// retry repeats a request until it succeeds or further attempts are pointless.
func (a *archive) retry(ctx context.Context, request func() error) error {
	began := time.Now()
	for delay := time.Second / 4; ; delay = min(2*delay, retryDelayMax) {
		err := request()
		if err == nil {
			a.reached.Store(true)
			return nil
		}
		waited := time.Since(began)
		if ctx.Err() != nil || errors.Is(err, store.ErrNotFound) || store.Permanent(err) ||
			waited >= retryTimeout || waited >= firstRetryTimeout && !a.reached.Load() {
			return err
		}
		a.progress(fmt.Sprintf("Retrying: %v", err), 0, 0)
		if !sleep.For(ctx, delay) {
			return ctx.Err()
		}
	}
}

func (a *archive) list(ctx context.Context, dir string, within store.Span) (names []string, err error) {
	err = a.retry(ctx, func() (err error) {
		names, err = a.store.List(ctx, dir, within)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", a.source.URL, err)
	}
	return names, nil
}

// download is an object as it is stored.
type download struct {
	name   string
	object []byte
	err    error
}

func (a *archive) fetch(ctx context.Context, name string) download {
	d := download{name: name}
	for reads := 0; d.err == nil && reads < readsMax && !format.Intact(name, d.object); reads++ {
		d.err = a.retry(ctx, func() (err error) {
			d.object, err = a.store.Get(ctx, name)
			return err
		})
	}
	return d
}

func (a *archive) decode(d download) (format.Content, error) {
	if errors.Is(d.err, store.ErrNotFound) {
		return format.Content{}, &objectError{d.name, errMissing}
	} else if d.err != nil {
		return format.Content{}, fmt.Errorf("download %s: %w", d.name, d.err)
	}
	content, err := a.decoder.Decode(d.name, d.object)
	if errors.Is(err, format.ErrEncrypted) {
		return content, fmt.Errorf("object %s %w", d.name, err)
	} else if err != nil {
		return content, &objectError{d.name, err}
	}
	return content, nil
}

// groups decodes the download of a segment.
func (a *archive) groups(s format.Segment, d download) ([]format.Group, error) {
	content, err := a.decode(d)
	if err != nil {
		return nil, err
	}
	groups, err := s.Groups(content)
	if err != nil {
		return nil, &objectError{d.name, err}
	}
	return groups, nil
}

// fetchAll yields the objects name(0) to name(count-1) in order, with up to ahead of them in flight.
func (a *archive) fetchAll(ctx context.Context, count, ahead int, name func(int) string) iter.Seq2[int, download] {
	return func(yield func(int, download) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var inflight []chan download
		defer func() {
			cancel()
			for _, result := range inflight {
				<-result
			}
		}()
		limit := min(ahead, partsAhead)
		for i := range count {
			for next := i + len(inflight); next < min(count, i+limit); next++ {
				result := make(chan download, 1)
				inflight = append(inflight, result)
				go func() { result <- a.fetch(ctx, name(next)) }()
			}
			d := <-inflight[0]
			limit = min(ahead, limit+1, max(bytesAheadMax/(len(d.object)+1), 2))
			inflight = inflight[1:]
			if !yield(i, d) {
				return
			}
		}
	}
}
