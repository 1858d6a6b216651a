package logwriter

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"time"

	"gopkg.in/natefinch/lumberjack.v2"

	"sluice/server/config"
)

// pieceBytesMax is the smallest size at which a file can be rotated. lumberjack rejects a write that exceeds that size.
const pieceBytesMax = 1 << 20

// Rotating returns an output that appends to a file and rotates it. A new file has mode 0600, or its predecessor's.
// It reopens the path after another program has renamed or deleted the file.
func Rotating(path string, r config.Rotation) io.WriteCloser {
	return &rotating{Logger: &lumberjack.Logger{
		Filename: path, MaxSize: r.MaxSize, MaxAge: r.MaxAge, MaxBackups: r.MaxBackups,
		LocalTime: r.LocalTime, Compress: r.Compress,
	}}
}

type rotating struct {
	*lumberjack.Logger
	opened os.FileInfo // what the path named just before lumberjack opened it; nil if it named nothing
}

// Write splits a large batch between lines.
func (r *rotating) Write(lines []byte) (int, error) {
	if r.opened == nil || Moved(r.Filename, r.opened) {
		if r.opened != nil {
			time.Sleep(ReopenPause)
		}
		_ = r.Close() // its writes have reported their errors, and the next one opens the path
		r.opened, _ = os.Stat(r.Filename)
	}
	return WriteInPieces(r.Logger, lines, pieceBytesMax)
}

// WriteInPieces writes whole lines, at most bytesMax at a time. A longer line is written by itself.
func WriteInPieces(out io.Writer, lines []byte, bytesMax int) (written int, err error) {
	for err == nil && written < len(lines) {
		rest := lines[written:]
		end := bytes.LastIndexByte(rest[:min(len(rest), bytesMax)], '\n') + 1
		var n int
		n, err = out.Write(rest[:cmp.Or(end, bytes.IndexByte(rest, '\n')+1, len(rest))])
		written += n
	}
	return written, err
}
