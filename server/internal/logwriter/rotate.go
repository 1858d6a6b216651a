package logwriter

import (
	"bytes"
	"cmp"
	"io"

	"gopkg.in/natefinch/lumberjack.v2"

	"sluice/server/config"
)

// pieceBytesMax is the smallest size at which a file can be rotated. lumberjack rejects a write that exceeds that size.
const pieceBytesMax = 1 << 20

// Rotating returns an output that appends to a file and rotates it. A new file has mode 0600, or its predecessor's.
func Rotating(path string, r config.Rotation) io.WriteCloser {
	return rotating{&lumberjack.Logger{
		Filename: path, MaxSize: r.MaxSize, MaxAge: r.MaxAge, MaxBackups: r.MaxBackups,
		LocalTime: r.LocalTime, Compress: r.Compress,
	}}
}

type rotating struct{ *lumberjack.Logger }

// Write splits a large batch between lines.
func (r rotating) Write(lines []byte) (int, error) {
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
