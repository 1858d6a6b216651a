package backend

import (
	"cmp"
	"context"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"sluice/internal/progress"
	"sluice/internal/sleep"
)

const (
	// boltWalks is how often bbolt walks a bucket to find the free pages.
	boltWalks = 3
	// walkNodeBytesMax is the largest node that is read whole. Two of the walks need only a node's first page.
	walkNodeBytesMax = 16 << 10
	// walkWindowNodes is how many nodes are requested at a time.
	walkWindowNodes = 1024
	walkPoll        = 500 * time.Microsecond
)

type extent struct{ offset, size int64 }

// walkOrder lists the nodes of bucket Key in the order in which bbolt visits them when it opens the file. bbolt turns
// read-ahead off, so in a file that does not fit in the page cache it would wait for each page in turn.
//
// bbolt does not report its progress. One node of each window is therefore left unread: when that node appears in the
// page cache, bbolt has reached it. All this only advises the kernel, so a wrong guess costs nothing but time.
type walkOrder []extent

func (w *walkOrder) add(offset, size int64) {
	if size > walkNodeBytesMax {
		size = int64(os.Getpagesize())
	}
	*w = append(*w, extent{offset, size})
}

// bytes returns the size of the nodes, once for each walk.
func (w walkOrder) bytes() (total int64) {
	for _, e := range w {
		total += boltWalks * e.size
	}
	return total
}

// lead keeps requesting up to two windows ahead of bbolt, until its walks end or wait returns false.
func (w walkOrder) lead(cached func(extent) bool, request func(extent), wait func() bool, step *progress.Step) {
	for range boltWalks {
		for window := range slices.Chunk(w, walkWindowNodes) {
			step.Add(window.bytes() / boltWalks)
			marker := slices.IndexFunc(window, func(e extent) bool { return !cached(e) })
			if marker < 0 {
				continue
			}
			rest := slices.SortedFunc(slices.Values(window[marker+1:]),
				func(a, b extent) int { return cmp.Compare(a.offset, b.offset) })
			for len(rest) > 0 {
				run := rest[0]
				for rest = rest[1:]; len(rest) > 0 && rest[0].offset == run.offset+run.size; rest = rest[1:] {
					run.size += rest[0].size
				}
				request(run)
			}
			for !cached(window[marker]) {
				if !wait() {
					return
				}
			}
		}
	}
}

// start runs lead on the file until stop is called.
func (w walkOrder) start(h *os.File, step *progress.Step) (stop func()) {
	info, err := h.Stat()
	raw, rawErr := h.SyscallConn()
	if err != nil || rawErr != nil || len(w) == 0 || info.Size() > secondMappingMax {
		return func() {}
	}
	data, err := syscall.Mmap(int(h.Fd()), 0, int(info.Size()), syscall.PROT_READ, syscall.MAP_PRIVATE)
	if err != nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		w.lead(func(e extent) bool {
			page := e.offset - e.offset%int64(os.Getpagesize())
			return ctx.Err() != nil || page >= int64(len(data)) || inPageCache(data[page:page+1])
		}, func(e extent) {
			_ = raw.Control(func(uintptr) { readAhead(h, e.offset, e.size) }) // bbolt closes the file if it fails
		}, func() bool { return sleep.For(ctx, walkPoll) }, step)
	})
	return func() {
		cancel()
		running.Wait()
		_ = syscall.Munmap(data) // it fails only for a wrong address
	}
}
