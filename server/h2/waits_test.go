package h2_test

import (
	"context"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/internal/gates"
	"sluice/mailbox"
	"sluice/server/h2"
	"sluice/tracing"
)

func TestRequestThatEndsWhileWaitingIsReportedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		gate             string
		withheld, parked int
		send             func(*uploader) uint32
	}{
		"small write": {gates.RunningWrites, 0, 1, func(u *uploader) uint32 { return u.put(100) }},
		"large write": {gates.RunningWrites, 0, 1, func(u *uploader) uint32 { return u.put(largeBytes) }},
		"upload":      {gates.Uploads, 1, 0, (*uploader).announceHuge},
	} {
		t.Run(name, func(t *testing.T) {
			h := holdWrites(t, hugeBytes+windowBytes)
			reports := make(chan tracing.Trip, 10)
			h.SetUnserved(func(ctx context.Context, _ string, _ int, err error) {
				trip := tracing.Trip{Arrived: tracing.Clock(), Code: uint32(status.Code(err))}
				h2.RecordWaits(ctx, &trip)
				reports <- trip
			})
			if c.parked == 0 { // announceHuge waits for a small write
				close(h.proceed)
			}
			first, u := newUploader(t, h.served), newUploader(t, h.served)
			c.send(first)
			if c.parked > 0 {
				<-h.started
			}
			for _, end := range []func(id uint32) error{
				func(id uint32) error { return u.WriteRSTStream(id, http2.ErrCodeCancel) },
				func(uint32) error { return u.conn.Close() },
			} {
				id := c.send(u)
				h.eventually(t, c.withheld, c.parked)
				waiting := tracing.Clock()
				u.must(end(id))
				select {
				case trip := <-reports:
					if trip.Arrived > waiting || codes.Code(trip.Code) != codes.Canceled {
						t.Errorf("waiting at %d, and reported as %+v", waiting, trip)
					}
				case <-time.After(patience):
					t.Fatal("the request was not reported")
				}
			}
			first.must(first.conn.Close())
			h.mustDrain(t)
			stats := map[string]mailbox.GateStats{}
			h.MeterGates(func(name string, read func() mailbox.GateStats) { stats[name] = read() })
			if s := stats[c.gate]; s.Held != 2 || s.Waiting != 0 || len(reports) > 0 {
				t.Errorf("%d more reports, and gates %+v", len(reports), stats)
			}
		})
	}
}
