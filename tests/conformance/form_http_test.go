//go:build integration || long

package conformance

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"strconv"
	"strings"

	"sluice/tests/testkit/wait"
)

// rawConn is an HTTP/1.1 connection that shows the framing which net/http and websocket libraries hide.
type rawConn struct {
	conn   net.Conn
	in     *bufio.Reader
	header http.Header
	form   wireForm
	failed bool // form ends with an error, and nothing more is read
}

func (w *rawConn) ok(err error) bool {
	if err != nil && !w.failed {
		w.failed = true
		w.form.add("error: %v", err)
	}
	return !w.failed
}

// request sends a request and reads the head of its response. The connection ends with ctx.
func (s *party) request(ctx context.Context, c httpCase) *rawConn {
	w, address := new(rawConn), strings.TrimPrefix(s.Client, "http://")
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if !w.ok(err) {
		return w
	}
	w.conn, w.in = conn, bufio.NewReader(conn)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	head := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n", c.method, c.path, address, len(c.body))
	for i := 0; i < len(c.headers); i += 2 {
		head += c.headers[i] + ": " + c.headers[i+1] + "\r\n"
	}
	if _, err = io.WriteString(conn, head+"\r\n"+c.body); w.ok(err) {
		w.form.add("%s", w.line())
		w.header = w.fields("header")
	}
	return w
}

func (w *rawConn) line() string {
	line, err := w.in.ReadString('\n')
	w.ok(err)
	return strings.TrimSpace(line)
}

func (w *rawConn) fields(kind string) http.Header {
	fields, err := textproto.NewReader(w.in).ReadMIMEHeader()
	w.ok(err)
	w.form.addFields(kind, http.Header(fields))
	return http.Header(fields)
}

func (w *rawConn) read(size uint64) []byte {
	data := make([]byte, size)
	_, err := io.ReadFull(w.in, data)
	w.ok(err)
	return data
}

// chunk reads one chunk. It returns nil after the last one, whose trailers it reads too.
func (w *rawConn) chunk() []byte {
	size, err := strconv.ParseUint(w.line(), 16, 31)
	if !w.ok(err) {
		return nil
	}
	if size == 0 {
		w.form.add("last chunk")
		w.fields("trailer")
		return nil
	}
	data := w.read(size + 2)[:size]
	if last := len(w.form) - 1; string(data) == "\n" && last >= 0 && strings.HasPrefix(w.form[last], "chunk ") {
		w.form[last] += " and a newline" // see formExceptions
	} else {
		w.form.add("chunk %s", describePiece(data))
	}
	return data
}

// chunks reads the chunks of n lines of a stream.
func (w *rawConn) chunks(n int) {
	for n > 0 && !w.failed {
		data := w.chunk()
		if data == nil {
			w.ok(io.ErrUnexpectedEOF)
		}
		n -= bytes.Count(data, []byte("\n"))
	}
}

// body reads the rest of a response.
func (w *rawConn) body() {
	if w.failed {
		return
	}
	if w.header.Get("Transfer-Encoding") == "chunked" {
		for more := true; more; {
			more = w.chunk() != nil
		}
		return
	}
	if size, err := strconv.ParseUint(w.header.Get("Content-Length"), 10, 31); err == nil {
		w.form.add("body %s", describePiece(w.read(size)))
	} else if data, err := io.ReadAll(w.in); w.ok(err) {
		w.form.add("body until the connection closes %s", describePiece(data))
	}
}

// httpForm returns the form of a response that ends by itself.
func (s *party) httpForm(ctx context.Context, c httpCase) wireForm {
	ctx, cancel := context.WithTimeout(ctx, wait.Limit)
	defer cancel()
	w := s.request(ctx, c)
	w.body()
	return w.form
}

// upgrade opens a websocket, and sends one text message.
func (s *party) upgrade(ctx context.Context, path, message string) *rawConn {
	w := s.request(ctx, httpCase{"GET", path, "", []string{
		"Upgrade", "websocket", "Connection", "Upgrade", "Sec-WebSocket-Version", "13",
		"Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Extensions", "permessage-deflate",
	}})
	w.send(message)
	return w
}

// send sends a short text message over a websocket.
func (w *rawConn) send(message string) {
	const finalText, masked = 0x81, 0x80
	if len(message) > 125 {
		w.ok(errors.New("the message needs an extended length"))
	} else if !w.failed {
		_, err := w.conn.Write(append([]byte{finalText, masked | byte(len(message)), 0, 0, 0, 0}, message...))
		w.ok(err)
	}
}

// frames reads the frames of n websocket messages.
func (w *rawConn) frames(n int) {
	for n > 0 && !w.failed {
		head := w.read(2)
		size := uint64(head[1])
		switch size {
		case 126:
			size = uint64(binary.BigEndian.Uint16(w.read(2)))
		case 127:
			size = binary.BigEndian.Uint64(w.read(8))
		}
		final := head[0]&0x80 != 0
		w.form.add("frame of type %d, final: %t, %s", head[0]&0x7f, final, describePiece(w.read(size)))
		if final {
			n--
		}
	}
}
