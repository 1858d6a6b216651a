package trial

// This file has the clients whose habits are unusual, but harmless to etcd.

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/internal/sleep"
)

// probeFault makes four calls, a second apart.
func (t *trial) probeFault(ctx context.Context, kind string, m *member, call func(context.Context, *member) error) {
	p := t.newProbe(kind, m, false)
	for i := range 4 {
		t.work.Go(func() {
			sleep.For(ctx, time.Duration(i+1)*time.Second)
			t.request(ctx, p, t.timeout, func(ctx context.Context) error { return call(ctx, m) })
		})
	}
}

// dialUntil returns a connection that is closed when ctx ends.
func dialUntil(ctx context.Context, url string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", strings.TrimPrefix(url, "http://"))
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// watchAcrossCancel opens a watch, resets a stream that was never opened, and expects an event after that.
func watchAcrossCancel(ctx context.Context, m *member) error {
	const watchStream, unopenedStream = 1, 3
	conn, err := dialUntil(ctx, m.Client)
	if err != nil {
		return err
	}
	framer := http2.NewFramer(conn, conn)
	_, err = io.WriteString(conn, http2.ClientPreface)
	err = errors.Join(err, framer.WriteSettings(), openWatch(framer, watchStream))
	for reset, seen := false, false; err == nil; {
		var frame http2.Frame
		frame, err = framer.ReadFrame()
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				err = framer.WriteSettingsAck()
			}
		case *http2.PingFrame:
			seen = seen || frame.IsAck() // the member has read the reset
		case *http2.GoAwayFrame:
			return fmt.Errorf("GOAWAY: %s", frame.DebugData())
		case *http2.DataFrame:
			if seen {
				return nil
			}
			if !reset {
				reset = true
				err = errors.Join(framer.WriteRSTStream(unopenedStream, http2.ErrCodeCancel),
					framer.WritePing(false, [8]byte{}))
			}
		}
	}
	return err
}

func openWatch(framer *http2.Framer, stream uint32) error {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", "/etcdserverpb.Watch/Watch"}, {":authority", "member"},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		_ = encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}) // a buffer does not fail
	}
	firstField := func(value []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), value)
	}
	request := firstField(firstField([]byte(writtenKey))) // WatchRequest.create_request.key
	message := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request))), request...)
	return errors.Join(
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: block.Bytes(), EndHeaders: true}),
		framer.WriteData(stream, false, message))
}

// startLargeWriters puts many large values at once, on two connections.
func (t *trial) startLargeWriters(ctx context.Context, m *member) error {
	p, value := t.newProbe("large put", m, false), strings.Repeat("l", 300_000)
	for writer := range 2 {
		client, err := t.connect(m.Client)
		if err != nil {
			return err
		}
		for i := range 50 {
			t.work.Go(func() {
				t.request(ctx, p, heavyTimeout, func(ctx context.Context) error {
					_, err := client.Put(ctx, fmt.Sprint("large/", writer, "/", i), value)
					return err
				})
			})
		}
	}
	return nil
}

// leakConnections requests /health on many connections and leaves them open, and then probes for liveness.
func (t *trial) leakConnections(ctx context.Context, f *fault) error {
	leaking, cancel := context.WithCancel(ctx)
	f.lift = func() error { cancel(); return nil }
	m := f.members[0]
	for range 200 {
		conn, err := dialUntil(leaking, m.Pages)
		if err != nil {
			return err
		}
		_, _ = io.WriteString(conn, "GET /health HTTP/1.1\r\nHost: member\r\n\r\n") // the member may have closed it
		sleep.For(ctx, 5*time.Millisecond)
	}
	t.probeFault(ctx, "liveness probe", m, checkLiveness)
	return nil
}

func checkLiveness(ctx context.Context, m *member) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.Pages+"/livez", nil)
	if err != nil {
		return err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return errors.Join(err, response.Body.Close())
}

// leaveWithWatchers opens very many watchers of distinct prefixes, and closes their connection. Only the delays from
// then on count.
func (t *trial) leaveWithWatchers(ctx context.Context, m *member) error {
	const streams, watchersPerStream = 10, 50_000
	client, err := t.connect(m.Client)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*setupMax)
	defer cancel()
	var group errgroup.Group
	for s := range streams {
		stream, err := pb.NewWatchClient(client.ActiveConnection()).Watch(ctx)
		if err != nil {
			return err
		}
		group.Go(func() (err error) {
			for i := 0; i < watchersPerStream && err == nil; i++ {
				prefix := fmt.Sprintf("idle/%d/%d/", s, i)
				err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
					CreateRequest: &pb.WatchCreateRequest{
						Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix)),
					},
				}})
			}
			return err
		})
		group.Go(func() error {
			for range watchersPerStream {
				if response, err := stream.Recv(); err != nil || response.Canceled {
					return errors.Join(err, fmt.Errorf("a watcher was not created: %s", response.GetCancelReason()))
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	sleep.For(ctx, time.Second)
	t.resetWatchDelays()
	t.log("the client leaves")
	_ = client.Close() // reports the cancellation that it causes
	return nil
}
