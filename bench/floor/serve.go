package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"golang.org/x/net/http2"
)

// The one answer to every call, as HPACK and gRPC have it. Its message is a header, which all of etcd's responses
// begin with, and what a StatusResponse reads as "member 1 leads".
const (
	answerHead     = "\x88\x0f\x10\x10application/grpc"
	answerLeader   = "\x00\x00\x00\x00\x06\x0a\x02\x10\x01\x20\x01"
	answerFollower = "\x00\x00\x00\x00\x06\x0a\x02\x10\x02\x20\x01"
	answerTrailer  = "\x00\x0bgrpc-status\x010"
	// answerPage does for /health and /metrics.
	answerPage = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
)

// windowBytes is what a client may send on one connection, ever.
const windowBytes = 1 << 30

// serve answers clients. Only the leader logs what they send.
func serve(clients net.Listener, l *log, leads bool) error {
	answer, keep := []byte(answerLeader), l.append
	if !leads {
		answer, keep = []byte(answerFollower), func([]byte) error { return nil }
	}
	for {
		c, err := clients.Accept()
		if err != nil {
			return err
		}
		f, err := blocking(c)
		if err != nil {
			return err
		}
		go func() {
			defer f.Close()
			if err := converse(f, keep, answer); err != nil && !errors.Is(err, io.EOF) {
				fmt.Fprintln(os.Stderr, "floor:", err)
			}
		}()
	}
}

// converse serves one connection: a page, or unary calls.
func converse(c io.ReadWriter, keep func([]byte) error, answer []byte) error {
	in, out := bufio.NewReader(c), bufio.NewWriter(c)
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(in, preface); err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		_, err := io.WriteString(c, answerPage)
		return err
	}
	frames := http2.NewFramer(out, in)
	frames.SetReuseFrames()
	err := errors.Join(frames.WriteSettings(), frames.WriteWindowUpdate(0, windowBytes))
	for err == nil {
		if in.Buffered() == 0 {
			if err := out.Flush(); err != nil {
				return err
			}
		}
		var frame http2.Frame
		frame, err = frames.ReadFrame()
		switch f := frame.(type) {
		case *http2.SettingsFrame:
			if !f.IsAck() {
				err = frames.WriteSettingsAck()
			}
		case *http2.PingFrame:
			err = frames.WritePing(true, f.Data)
		case *http2.DataFrame:
			if err = keep(f.Data()); err == nil && f.StreamEnded() {
				err = reply(frames, f.StreamID, answer)
			}
		}
	}
	return err
}

func reply(frames *http2.Framer, id uint32, answer []byte) error {
	head := http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte(answerHead), EndHeaders: true}
	trailer := head
	trailer.BlockFragment, trailer.EndStream = []byte(answerTrailer), true
	return errors.Join(frames.WriteHeaders(head), frames.WriteData(id, false, answer), frames.WriteHeaders(trailer))
}
