package format

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

const (
	magic         = "SLUICEAR"
	headerBytes   = len(magic) + 2 // the version, and whether the payload is encrypted
	checksumBytes = 4
	// windowBytes is small, because the encoder's memory is a multiple of it.
	windowBytes = 256 << 10
	// contentBytesMax bounds what a foreign object can expand to.
	contentBytesMax = 1 << 30
)

// ErrEncrypted is returned for an intact object that none of the identities can decrypt.
var ErrEncrypted = errors.New("is encrypted: pass the file with its key as --identity")

// checksum covers the name too, so that a misplaced object counts as damaged.
func checksum(name string, data []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum([]byte(name), table), table, data)
}

// Encoder builds objects, one at a time, and reuses its memory.
type Encoder struct {
	Recipients []age.Recipient // none for no encryption

	object     bytes.Buffer
	compressor *zstd.Encoder
	cipher     io.WriteCloser
}

// Begin starts an object. Its content is then passed to Write.
func (e *Encoder) Begin() error { return e.BeginWith(nil) }

// BeginWith starts an object that has times which are not exact.
func (e *Encoder) BeginWith(doubts []Doubt) (err error) {
	if e.compressor == nil {
		e.compressor, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false),
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes), zstd.WithZeroFrames(true))
		if err != nil {
			return err
		}
	}
	e.object.Reset()
	payload := io.Writer(&e.object)
	if len(e.Recipients) == 0 {
		e.object.Write(append([]byte(magic), Version, 0))
	} else {
		e.object.Write(append([]byte(magic), Version, 1))
		if e.cipher, err = age.Encrypt(&e.object, e.Recipients...); err != nil {
			return err
		}
		payload = e.cipher
	}
	e.compressor.Reset(payload)
	if len(doubts) > 0 {
		_, err = payload.Write(doubtFrame(doubts))
	}
	return err
}

func (e *Encoder) Write(content []byte) (int, error) { return e.compressor.Write(content) }

// Finish returns the object to store under name, a path from the archive's root. It is valid until the next Begin.
func (e *Encoder) Finish(name string) ([]byte, error) {
	err := e.compressor.Close()
	if err == nil && e.cipher != nil {
		err = e.cipher.Close()
	}
	e.object.Write(binary.BigEndian.AppendUint32(nil, checksum(name, e.object.Bytes())))
	return e.object.Bytes(), err
}

// Intact reports whether the object stored under name matches its checksum. It needs no key.
func Intact(name string, object []byte) bool {
	end := len(object) - checksumBytes
	return end >= headerBytes && checksum(name, object[:end]) == binary.BigEndian.Uint32(object[end:])
}

// Encrypted reports whether an intact object is encrypted.
func Encrypted(object []byte) bool { return object[headerBytes-1] != 0 }

// Content is a decoded object.
type Content struct {
	Data   []byte
	Doubts []Doubt
}

// Decoder reads objects, one at a time, and reuses its memory.
type Decoder struct {
	Identities []age.Identity

	decompressor *zstd.Decoder
}

// Decode returns the content of the object stored under name. Its errors continue a sentence about the object.
func (d *Decoder) Decode(name string, object []byte) (content Content, err error) {
	if !Intact(name, object) {
		return content, errors.New("is damaged: its checksum does not match")
	}
	if string(object[:len(magic)]) != magic || object[len(magic)] != Version {
		return content, errors.New("has an unknown format")
	}
	payload := io.Reader(bytes.NewReader(object[headerBytes : len(object)-checksumBytes]))
	if Encrypted(object) {
		payload, err = age.Decrypt(payload, d.Identities...)
		if _, other := errors.AsType[*age.NoIdentityMatchError](err); other || len(d.Identities) == 0 {
			return content, ErrEncrypted
		}
	}
	if err == nil {
		content, err = d.decompress(bufio.NewReader(payload), len(object))
	}
	if err != nil {
		return content, fmt.Errorf("is damaged: %w", err)
	}
	return content, nil
}

func (d *Decoder) decompress(payload *bufio.Reader, objectBytes int) (content Content, err error) {
	if content.Doubts, err = readDoubts(payload); err != nil {
		return content, err
	}
	if d.decompressor == nil { // with a concurrency of 1 it has no goroutine, and needs no Close
		d.decompressor, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
		if err != nil {
			return content, err
		}
	}
	if err := d.decompressor.Reset(payload); err != nil {
		return content, err
	}
	data := bytes.NewBuffer(make([]byte, 0, objectBytes+bytes.MinRead))
	_, err = data.ReadFrom(io.LimitReader(d.decompressor, contentBytesMax+1))
	content.Data = data.Bytes()
	if len(content.Data) > contentBytesMax {
		return Content{}, errors.New("its content is too large")
	}
	return content, err
}
