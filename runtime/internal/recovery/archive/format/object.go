package format

import (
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
func (e *Encoder) Begin() (err error) {
	if e.compressor == nil {
		e.compressor, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false),
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(windowBytes), zstd.WithZeroFrames(true))
		if err != nil {
			return err
		}
	}
	e.object.Reset()
	if len(e.Recipients) == 0 {
		e.object.Write(append([]byte(magic), Version, 0))
		e.compressor.Reset(&e.object)
		return nil
	}
	e.object.Write(append([]byte(magic), Version, 1))
	e.cipher, err = age.Encrypt(&e.object, e.Recipients...)
	e.compressor.Reset(e.cipher)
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

// Decode returns the content of the object stored under name. Its errors continue a sentence about the object.
func Decode(name string, object []byte, identities []age.Identity) ([]byte, error) {
	end := len(object) - checksumBytes
	if !Intact(name, object) {
		return nil, errors.New("is damaged: its checksum does not match")
	}
	if string(object[:len(magic)]) != magic || object[len(magic)] != Version {
		return nil, errors.New("has an unknown format")
	}
	payload, err := io.Reader(bytes.NewReader(object[headerBytes:end])), error(nil)
	if object[headerBytes-1] != 0 {
		payload, err = age.Decrypt(payload, identities...)
		if _, other := errors.AsType[*age.NoIdentityMatchError](err); other || len(identities) == 0 {
			return nil, ErrEncrypted
		}
	}
	var content []byte
	if err == nil {
		content, err = decompress(payload)
	}
	if err != nil {
		return nil, fmt.Errorf("is damaged: %w", err)
	}
	return content, nil
}

func decompress(r io.Reader) ([]byte, error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
	if err != nil {
		return nil, err
	}
	defer d.Close()
	content, err := io.ReadAll(io.LimitReader(d, contentBytesMax+1))
	if len(content) > contentBytesMax {
		return nil, errors.New("its content is too large")
	}
	return content, err
}
