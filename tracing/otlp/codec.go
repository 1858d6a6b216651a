package otlp

import (
	"slices"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// codec is grpc-go's protobuf codec with buffers of its own. grpc-go's pool clears a whole megabyte for each export,
// and loses it to the garbage collector before the next one.
type codec struct {
	encoding.CodecV2
	spares chan *[]byte
}

func newCodec() codec {
	return codec{encoding.GetCodecV2(protocodec.Name), make(chan *[]byte, 1)}
}

// Name is empty, so that the content type stays application/grpc.
func (codec) Name() string { return "" }

func (c codec) Marshal(v any) (_ mem.BufferSlice, err error) {
	message := v.(proto.Message)
	buffer := c.Get(proto.Size(message))
	*buffer, err = proto.MarshalOptions{}.MarshalAppend((*buffer)[:0], message)
	return mem.BufferSlice{mem.NewBuffer(buffer, c)}, err
}

// Get implements mem.BufferPool.
func (c codec) Get(size int) *[]byte {
	buffer := new([]byte)
	select {
	case buffer = <-c.spares:
	default:
	}
	*buffer = slices.Grow((*buffer)[:0], size)[:size]
	return buffer
}

// Put implements mem.BufferPool. The transport calls it once it no longer needs the bytes.
func (c codec) Put(buffer *[]byte) {
	select {
	case c.spares <- buffer:
	default:
	}
}
