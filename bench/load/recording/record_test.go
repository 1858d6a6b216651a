package recording

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
)

// server has no keys. Its watch sends some writes, and then a last response.
type server struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	writes int
	last   *pb.WatchResponse // nil breaks the stream
}

func (*server) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return new(pb.RangeResponse), nil
}

func (s *server) Watch(stream pb.Watch_WatchServer) error {
	err := stream.Send(&pb.WatchResponse{Created: true})
	for i := 1; i <= s.writes && err == nil; i++ {
		kv := &mvccpb.KeyValue{Key: fmt.Append(nil, "key", i), Value: []byte("value"), ModRevision: int64(i)}
		err = stream.Send(&pb.WatchResponse{Events: []*mvccpb.Event{{Kv: kv}}})
	}
	if err != nil || s.last == nil {
		return errors.Join(err, errors.New("gone"))
	}
	err = stream.Send(s.last)
	<-stream.Context().Done()
	return err
}

// recordFile returns the recording of s.
func recordFile(t *testing.T, s *server, bytesMax int64) ([]byte, error) {
	t.Helper()
	listener, serving := bufconn.Listen(1<<16), grpc.NewServer()
	pb.RegisterKVServer(serving, s)
	pb.RegisterWatchServer(serving, s)
	go func() { _ = serving.Serve(listener) }() // until Stop
	defer serving.Stop()
	conn, err := grpc.NewClient("passthrough:///server", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }() // nothing is in flight
	var file bytes.Buffer
	source := Source{
		Conn: conn, Duration: time.Hour, Timeout: time.Minute, Progress: func(string) {},
		Metrics: []Scraper{func(context.Context) (map[string]float64, error) { return nil, errors.New("status 404") }},
	}
	_, err = record(t.Context(), source, &file, bytesMax)
	return file.Bytes(), err
}

// recordFrom returns what a reader gets of the recording of s.
func recordFrom(t *testing.T, s *server, bytesMax int64) *Recording {
	t.Helper()
	file, err := recordFile(t, s, bytesMax)
	if err != nil {
		t.Fatal(err)
	}
	r, err := decode(bytes.NewReader(file), bytesMax)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestEndOfTheWatchGivesAShorterRecordingThatSaysWhy(t *testing.T) {
	for want, last := range map[string]*pb.WatchResponse{
		"the server cancelled the watch (denied)": {Canceled: true, CancelReason: "denied"},
		"the connection was lost":                 nil,
	} {
		r := recordFrom(t, &server{writes: 5, last: last}, BytesMax)
		said := strings.Join(r.Describe(), " ")
		if len(r.Writes) != 5 || !strings.Contains(said, "because "+want) || !strings.Contains(said, "status 404") {
			t.Errorf("want 5 writes and %q, got %d and: %s", want, len(r.Writes), said)
		}
	}
}

func TestFullFileEndsTheRecording(t *testing.T) {
	r := recordFrom(t, &server{writes: 1000}, 2*summaryBytes)
	if len(r.Writes) < 50 || len(r.Writes) == 1000 || !strings.Contains(r.Short, "size limit") {
		t.Errorf("got %d writes, ended because %q", len(r.Writes), r.Short)
	}
}

func TestWatchThatACompactionOvertakesFailsTheRecording(t *testing.T) {
	_, err := recordFile(t, &server{writes: 5, last: &pb.WatchResponse{Canceled: true, CompactRevision: 9}}, BytesMax)
	if !errors.Is(err, errBehind) {
		t.Errorf("got %v", err)
	}
}
