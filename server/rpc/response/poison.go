package response

import (
	"fmt"
	"sync"
	"unsafe"

	"google.golang.org/grpc/mem"
)

// PoisonByte overwrites freed buffers.
const PoisonByte = 0xdb

// PoisonPool is a buffer pool for tests. A freed buffer is overwritten and never reused, so a use after free reads
// garbage and triggers the race detector. A double free panics.
type PoisonPool struct {
	mu  sync.Mutex             // guards out: grpc frees from many goroutines
	out map[unsafe.Pointer]int // sizes of the outstanding buffers
}

var _ mem.BufferPool = (*PoisonPool)(nil)

// NewPoisonPool returns an empty pool.
func NewPoisonPool() *PoisonPool { return &PoisonPool{out: make(map[unsafe.Pointer]int)} }

// Get returns a new buffer of length n. Its capacity is large enough for gRPC to return it, so that small messages
// are poisoned too.
func (p *PoisonPool) Get(n int) *[]byte {
	b := make([]byte, n, max(n, bufferBytesMin))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out[unsafe.Pointer(unsafe.SliceData(b))] = n
	return &b
}

// Put overwrites the buffer.
func (p *PoisonPool) Put(b *[]byte) {
	start := unsafe.Pointer(unsafe.SliceData(*b))
	p.mu.Lock()
	_, ok := p.out[start]
	delete(p.out, start)
	p.mu.Unlock()
	if !ok {
		panic(fmt.Sprintf("rpc: buffer of %d bytes freed twice, or not from this pool", cap(*b)))
	}
	whole := (*b)[:cap(*b)]
	whole[0] = PoisonByte
	for n := 1; n < len(whole); n *= 2 {
		copy(whole[n:], whole[:n])
	}
}

// Out returns the number of outstanding buffers.
func (p *PoisonPool) Out() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.out)
}
