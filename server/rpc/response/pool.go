package response

import (
	"math/bits"
	"sync"

	"google.golang.org/grpc/mem"
)

// Sizes of pooled buffers. The smallest is above 1 KiB because gRPC never returns smaller buffers.
const (
	bufferBytesMin = 4 << 10
	bufferClasses  = 5 // 4, 16, 64, 256 KiB and 1 MiB
	bufferShift    = 2 // a class is four times the one below
)

// Pool recycles the buffers of received frames and responses. Unlike gRPC's pool it does not zero them, because
// every user writes before reading. The zero value is ready to use.
type Pool struct {
	classes [bufferClasses]sync.Pool // of *[]byte with exactly the class's capacity
}

var _ mem.BufferPool = (*Pool)(nil)

// classOf returns the smallest class of at least n bytes, bufferClasses when there is none.
func classOf(n int) int {
	if n <= bufferBytesMin {
		return 0
	}
	over := bits.Len(uint(n-1)) - bits.Len(uint(bufferBytesMin-1))
	return min((over+bufferShift-1)/bufferShift, bufferClasses)
}

func classBytes(class int) int { return bufferBytesMin << (bufferShift * class) }

// Get returns a buffer of length n with unspecified content.
func (p *Pool) Get(n int) *[]byte {
	class := classOf(n)
	if class == bufferClasses {
		b := make([]byte, n)
		return &b
	}
	b, ok := p.classes[class].Get().(*[]byte)
	if !ok {
		fresh := make([]byte, n, classBytes(class))
		return &fresh
	}
	*b = (*b)[:n]
	return b
}

// Put recycles a buffer if its capacity matches a size class.
func (p *Pool) Put(b *[]byte) {
	class := classOf(cap(*b))
	if class < bufferClasses && cap(*b) == classBytes(class) {
		p.classes[class].Put(b)
	}
}
