package archive

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/store"
)

// object is what the simulated bucket holds under one name.
type object struct {
	data    []byte
	at      time.Time
	torn    bool // by an interrupted upload
	base    format.Base
	segment format.Segment
}

// storeFaults are the faults of the path to the bucket. The zero value is none.
type storeFaults struct {
	errorsIn       int    // one request in this many fails
	only           string // if set, the errors hit only names that contain it
	tears          bool   // a failed upload leaves a part of the object
	hangsIn        int
	bytesPerSecond int
	cutIn          int // downloads
	alteredIn      int
	listLag        time.Duration
	bytesMax       int
}

// bucket is an object store in memory. Its hooks run under mu.
type bucket struct {
	mu      sync.Mutex
	random  *rand.Rand
	objects map[string]object
	parts   map[string]int // by the path of each upload that has a manifest
	faults  storeFaults

	firstBases map[string]time.Time // by history
}

func (b *bucket) setFaults(f storeFaults) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = f
}

// link is one client's path to the bucket.
type link struct {
	*bucket
	sound    bool // it is spared all faults
	onPut    func(name string, data []byte)
	onDelete func(name string, remove func())
}

func (l *link) oneIn(n int) bool { return !l.sound && n > 0 && l.random.IntN(n) == 0 }

// transfer takes the time of a request, and returns with mu held. Like the S3 store, it gives up after 30 s of silence.
func (l *link) transfer(ctx context.Context, name string, bytes int) error {
	l.mu.Lock()
	f, wait, err := l.faults, time.Duration(0), error(nil)
	switch {
	case l.sound:
		return ctx.Err()
	case l.oneIn(f.hangsIn):
		wait, err = 30*time.Second, context.DeadlineExceeded
	case strings.Contains(name, f.only) && l.oneIn(f.errorsIn):
		err = errStore
	case f.bytesPerSecond > 0:
		wait = time.Duration(bytes) * time.Second / time.Duration(f.bytesPerSecond)
	}
	l.mu.Unlock()
	defer l.mu.Lock()
	select {
	case <-time.After(wait + 20*time.Millisecond):
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *link) Put(ctx context.Context, name string, data []byte) error {
	err := l.transfer(ctx, name, len(data))
	defer l.mu.Unlock()
	_, exists := l.objects[name]
	switch limit := l.faults.bytesMax; {
	case limit > 0 && len(data) > limit:
		return store.ErrTooLarge
	case errors.Is(err, errStore) && l.faults.tears && !exists:
		l.store(name, object{data: slices.Clone(data[:len(data)/2]), torn: true})
	case err == nil || l.oneIn(3): // or only the response is lost
		l.onPut(name, data)
		l.store(name, object{data: slices.Clone(data)})
	}
	return err
}

// isTorn reports whether an error's text names an object that an interrupted upload has left.
func (b *bucket) isTorn(text string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, o := range b.objects {
		if o.torn && strings.Contains(text, name) {
			return true
		}
	}
	return false
}

func (b *bucket) store(name string, o object) {
	o.at = time.Now()
	switch dir, file := path.Split(name); path.Base(dir) {
	case format.LogDir:
		o.segment, _ = format.ParseSegment(file)
	case format.BaseDir:
		o.base, _ = format.ParseBase(file)
		if history, _, _ := strings.Cut(name, "/"); b.firstBases[history].IsZero() {
			b.firstBases[history] = o.at
		}
	case format.PartDir:
		if upload := name[:len(name)-len("-000000")]; name == format.PartName(upload, b.parts[upload]) {
			b.parts[upload]++
		}
	}
	b.objects[name] = o
}

func (l *link) Get(ctx context.Context, name string) ([]byte, error) {
	err := l.transfer(ctx, name, 0)
	defer l.mu.Unlock()
	o, ok := l.objects[name]
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, store.ErrNotFound
	case l.oneIn(l.faults.cutIn):
		return nil, fmt.Errorf("the download was cut: %w", errStore)
	}
	data := slices.Clone(o.data)
	if l.oneIn(l.faults.alteredIn) {
		data[len(data)/2] ^= 1
	}
	return data, nil
}

func (l *link) List(ctx context.Context, dir string, within store.Span) (names []string, err error) {
	err = l.transfer(ctx, dir+"/", 0)
	defer l.mu.Unlock()
	if err != nil {
		return nil, err
	}
	prefix := strings.TrimPrefix(dir+"/", "/")
	for name, o := range l.objects {
		rest, ok := strings.CutPrefix(name, prefix)
		rest, _, _ = strings.Cut(rest, "/")
		if ok && (l.sound || time.Since(o.at) >= l.faults.listLag) &&
			rest > within.After && (within.Before == "" || rest < within.Before) {
			names = append(names, rest)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func (l *link) Delete(ctx context.Context, name string) error {
	err := l.transfer(ctx, name, 0)
	defer l.mu.Unlock()
	if err == nil {
		l.onDelete(name, func() { delete(l.objects, name) })
	}
	return err
}

// restorable returns the entries of a history, from first on, whose state the intact objects hold. It shares no logic
// with format.Catalog.
func (b *bucket) restorable(history string, first uint64) map[uint64]bool {
	var segments []format.Segment
	var bases []format.Base
	for name, o := range b.objects {
		switch {
		case o.torn || !strings.HasPrefix(name, history):
		case o.segment.Index != 0:
			segments = append(segments, o.segment)
		case o.base.Index != 0 && b.complete(path.Join(history, format.PartDir, o.base.Upload)):
			bases = append(bases, o.base)
		}
	}
	slices.SortFunc(segments, func(a, b format.Segment) int { return int(a.Index) - int(b.Index) })
	entries := map[uint64]bool{}
	for _, base := range bases {
		ends, last := map[format.Position]bool{}, base.Index
		for _, s := range segments {
			if ends[s.From] || s.From.Index <= base.Index && base.Index < s.Index {
				ends[s.Position], last = true, s.Index
			}
		}
		for index := max(first, base.Index); index <= last; index++ {
			entries[index] = true
		}
	}
	return entries
}

func (b *bucket) complete(upload string) bool {
	for n := range b.parts[upload] {
		if o, ok := b.objects[format.PartName(upload, n)]; !ok || o.torn {
			return false
		}
	}
	return true
}
