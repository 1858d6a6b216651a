package restore

import (
	"archive/zip"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"sluice/internal/text"
	"sluice/runtime/dbcheck"
	"sluice/stages/apply/backend"
)

// stageBackup writes the database in source to target. It unpacks the formats in which backup tools store snapshots.
// Of a file that is no database it writes only the start, from which the check of target tells what is wrong.
func (c *Config) stageBackup(ctx context.Context, source *os.File, size int64, target string) error {
	var content io.ReadCloser
	var err error
	packed := &countingReader{file: source}
	switch dbcheck.PackingOf(source) {
	case dbcheck.Gzip:
		content, err = gzip.NewReader(io.NewSectionReader(packed, 0, size))
	case dbcheck.Zstd:
		content, err = openZstd(io.NewSectionReader(packed, 0, size))
	case dbcheck.Zip:
		content, err = openZip(packed, size)
	default: // the check of the copy names any other packing
		head, err := readHead(io.NewSectionReader(source, 0, size))
		if err != nil {
			return err
		}
		if backend.StatedBytes(head) == 0 {
			size = int64(len(head))
		}
		return c.copyBackup(ctx, source, size, target)
	}
	if err == nil {
		defer func() { _ = content.Close() }() // it was only read
		c.unpacked = true
		err = unpack(ctx, content, target, func() { c.Progress("Unpacking", min(packed.read.Load(), size), size) })
	}
	if err != nil {
		return fmt.Errorf("unpack %s: %w", c.File, err)
	}
	return nil
}

// countingReader measures progress in compressed bytes, because the unpacked size is unknown.
type countingReader struct {
	file io.ReaderAt
	read atomic.Int64
}

func (r *countingReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.file.ReadAt(p, offset)
	r.read.Add(int64(n))
	return n, err
}

func openZstd(source io.Reader) (io.ReadCloser, error) {
	decoder, err := zstd.NewReader(source, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	return decoder.IOReadCloser(), nil
}

// openZip opens the only file in a zip archive, apart from the metadata that macOS adds.
func openZip(source io.ReaderAt, size int64) (io.ReadCloser, error) {
	archive, err := zip.NewReader(source, size)
	if err != nil {
		return nil, err
	}
	files := slices.DeleteFunc(archive.File, func(f *zip.File) bool {
		return f.Mode().IsDir() || strings.HasPrefix(f.Name, "__MACOSX/") || path.Base(f.Name) == ".DS_Store"
	})
	if len(files) != 1 {
		return nil, fmt.Errorf("it holds %d files: unzip it, and pass the snapshot", len(files))
	}
	if files[0].Flags&1 != 0 {
		return nil, errors.New("it needs a password: unzip it, and pass the snapshot")
	}
	return files[0].Open()
}

func readHead(r io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(r, backend.HeadBytes)) }

// excessBytesMax is how far a compressed file may go on after its last page. A snapshot has only its checksum there,
// and a copy of member/snap/db about 16 MiB of unused space.
const excessBytesMax = 64 << 20

func unpack(ctx context.Context, content io.Reader, target string, progress func()) (err error) {
	head, err := readHead(content)
	if err != nil {
		return err
	}
	dst, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	stated := backend.StatedBytes(head)
	if _, err := dst.Write(head); err != nil || stated == 0 {
		return err
	}
	rest := &io.LimitedReader{R: content, N: stated + excessBytesMax + 1 - int64(len(head))}
	for ctx.Err() == nil {
		progress()
		switch n, err := io.Copy(dst, io.LimitReader(rest, stepBytes)); {
		case err != nil:
			return err
		case rest.N == 0:
			return fmt.Errorf("it goes on for more than %s after its database of %s: "+
				"if you trust it, unpack it and pass the result", text.Bytes(excessBytesMax), text.Bytes(stated))
		case n < stepBytes:
			return dst.Sync()
		}
	}
	return ctx.Err()
}
