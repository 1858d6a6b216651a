package logwriter

import (
	"bytes"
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
func (r rotating) Write(lines []byte) (written int, err error) {
	for err == nil && written < len(lines) {
		piece := lines[written:]
		if len(piece) > pieceBytesMax {
			if end := bytes.LastIndexByte(piece[:pieceBytesMax], '\n'); end >= 0 {
				piece = piece[:end+1]
			}
		}
		var n int
		n, err = r.Logger.Write(piece)
		written += n
	}
	return written, err
}
