package web

import (
	"bytes"
	"context"
	"crypto/fips140"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/gorilla/websocket"
	"go.uber.org/zap"
)

// serveWebsocket runs one gateway call over a websocket: each text message in is one JSON request of the
// body, each line of the answer one text message out.
func (g *gateway) serveWebsocket(w http.ResponseWriter, r *http.Request) {
	upgrader := websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }} // see Web.origins
	var header http.Header
	token, bearer := strings.CutPrefix(r.Header.Get("Sec-WebSocket-Protocol"), "Bearer")
	if bearer { // a browser must be told which of its protocols was chosen
		header = http.Header{"Sec-WebSocket-Protocol": {"Bearer"}}
	}
	var conn *websocket.Conn
	var err error
	// The handshake's SHA-1 only shows that the server knows the protocol.
	fips140.WithoutEnforcement(func() { conn, err = upgrader.Upgrade(w, r, header) })
	if err != nil {
		g.cfg.Logger.Debug("websocket upgrade failed", zap.Error(err)) // the upgrader has answered
		return
	}
	defer conn.Close()
	conn.SetReadLimit(g.cfg.BodyBytesMax)

	// The context of a hijacked connection does not end when the client leaves.
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer cancel()
	body, requests := io.Pipe()
	call := r.Clone(ctx)
	call.Method, call.Body, call.ContentLength = http.MethodPost, body, -1
	for name := range r.Header {
		if strings.HasPrefix(name, "Sec-Websocket-") || name == "Connection" || name == "Upgrade" {
			call.Header.Del(name)
		}
	}
	if bearer {
		call.Header.Set("Authorization", "Bearer "+strings.TrimLeft(token, ", "))
	} else if cookie, err := r.Cookie("token"); err == nil {
		call.Header.Set("Authorization", "Bearer "+cookie.Value)
	}
	// A call that does not stream reads its body to the end: that is after one message.
	single := !slices.Contains(streamPaths(), r.URL.Path)
	read := make(chan struct{})
	go func() {
		defer close(read)
		defer cancel() // the client has left
		requests.CloseWithError(copyMessages(requests, conn, single))
	}()
	out := &messageWriter{conn: conn, header: http.Header{}}
	g.call(out, call, false)
	out.end()
	body.Close()
	conn.Close()
	<-read
}

// copyMessages writes each text message of conn to body, until the client leaves or nobody reads. With
// single the body ends after the first, and what follows is read for the goodbye in it only.
func copyMessages(body *io.PipeWriter, conn *websocket.Conn, single bool) error {
	for {
		_, text, err := conn.ReadMessage()
		if err != nil {
			var closed *websocket.CloseError
			if errors.As(err, &closed) {
				return io.EOF
			}
			return err
		}
		if _, err := body.Write(append(text, '\n')); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			return err
		}
		if single {
			body.Close()
		}
	}
}

// messageWriter is the answer of a call over a websocket.
type messageWriter struct {
	conn    *websocket.Conn
	header  http.Header // nobody sees it
	rest    bytes.Buffer
	partial io.WriteCloser // the message of a line that was flushed before its end
}

func (m *messageWriter) Header() http.Header { return m.header }
func (m *messageWriter) WriteHeader(int)     {}
func (m *messageWriter) Flush()              {}

// FlushError sends the beginning of a line, which may be too long to hold.
func (m *messageWriter) FlushError() (err error) {
	if m.partial == nil && m.rest.Len() > 0 {
		m.partial, err = m.conn.NextWriter(websocket.TextMessage)
	}
	if m.partial != nil {
		_, err = m.rest.WriteTo(m.partial)
	}
	return err
}

// Write sends each complete line. It copies only what it must keep for a later call.
func (m *messageWriter) Write(p []byte) (int, error) {
	for line := range bytes.Lines(p) {
		text, complete := bytes.CutSuffix(line, []byte("\n"))
		if !complete || m.rest.Len() > 0 {
			m.rest.Write(text)
			text = m.rest.Bytes()
		}
		if !complete {
			break
		}
		m.rest = bytes.Buffer{} // an idle stream must not keep the memory of its longest line
		if err := m.send(text); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (m *messageWriter) send(line []byte) error {
	if partial := m.partial; partial != nil {
		m.partial = nil
		_, err := partial.Write(line)
		return errors.Join(err, partial.Close())
	}
	if len(line) == 0 {
		return nil
	}
	return m.conn.WriteMessage(websocket.TextMessage, line)
}

// end sends what has no newline, the answer of a call that does not stream, and says goodbye.
func (m *messageWriter) end() {
	_ = m.send(m.rest.Bytes()) // a client that has left needs no answer
	_ = m.conn.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""))
}

var _ http.Flusher = (*messageWriter)(nil)
