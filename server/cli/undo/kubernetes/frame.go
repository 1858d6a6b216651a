package kubernetes

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"hash/crc32"
	"io"
)

// From Kubernetes 1.38, an API server can compress an object into a frame: the magic, one byte for the algorithm, a
// little-endian CRC-32C of all other bytes, and the body. Encryption hides the frame.
const (
	frameMagic                      = "\x00k8s"
	algorithmAt, checksumAt, bodyAt = 4, 5, 9

	algorithmNone    = 0 // the body is the value
	algorithmDeflate = 1 // the body is the value's length as a varint, then raw DEFLATE

	inflatedBytesMax = 1472 << 10 // the API server's own limit
)

func isFrame(value []byte) bool { return bytes.HasPrefix(value, []byte(frameMagic)) }

// unwrap returns the content of a frame, or nil if the API server would reject it. Other values stay as they are.
func unwrap(value []byte) (content []byte) {
	if !isFrame(value) {
		return value
	}
	if len(value) < bodyAt {
		return nil
	}
	table, body := crc32.MakeTable(crc32.Castagnoli), value[bodyAt:]
	sum := crc32.Update(crc32.Checksum(value[:checksumAt], table), table, body)
	switch {
	case sum != binary.LittleEndian.Uint32(value[checksumAt:]):
	case value[algorithmAt] == algorithmNone:
		content = body
	case value[algorithmAt] == algorithmDeflate:
		content = inflate(body)
	}
	if isFrame(content) { // frames do not nest
		return nil
	}
	return content
}

func inflate(body []byte) []byte {
	length, size := binary.Uvarint(body)
	if length > inflatedBytesMax || size != len(binary.AppendUvarint(nil, length)) {
		return nil
	}
	compressed := bytes.NewReader(body[size:])
	content, err := io.ReadAll(io.LimitReader(flate.NewReader(compressed), int64(length)+1))
	if err != nil || uint64(len(content)) != length || compressed.Len() > 0 {
		return nil
	}
	return content
}
