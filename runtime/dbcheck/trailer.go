package dbcheck

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"

	"sluice/stages/apply/backend"
)

// Trailer selects how Check treats the SHA-256 checksum at the end of a snapshot file.
type Trailer int

const (
	IgnoreTrailer   Trailer = iota // a member's own database has none
	OptionalTrailer                // verify it if the file has one
	RequireTrailer                 // an otherwise sound file without one gives ErrNoTrailer
)

const (
	trailerBytes = sha256.Size
	sectorBytes  = 512 // the size of a database is a multiple of this
)

var errTrailerMismatch = errors.New("the SHA-256 checksum does not match the contents")

func hasTrailer(size int64) bool { return size%sectorBytes == trailerBytes }

func verifyTrailer(ctx context.Context, f io.ReaderAt, size int64, progress func(bytes int)) error {
	hash, end := sha256.New(), size-trailerBytes
	block := make([]byte, min(progressStepBytes, end))
	for offset := int64(0); offset < end; offset += int64(len(block)) {
		if err := ctx.Err(); err != nil {
			return err
		}
		block = block[:min(int64(len(block)), end-offset)]
		if _, err := f.ReadAt(block, offset); err != nil {
			return err
		}
		hash.Write(block)
		progress(len(block))
	}
	stored := make([]byte, trailerBytes)
	if _, err := f.ReadAt(stored, end); err != nil {
		return err
	}
	if !bytes.Equal(stored, hash.Sum(nil)) {
		return &backend.DamageError{Err: errTrailerMismatch}
	}
	return nil
}
