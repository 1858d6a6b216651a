// Package puts generates a load of puts with the lean client, so that most of the machine is left to the members.
package puts

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/bench/load/lean"
	"sluice/bench/load/loop"
)

// Prefix starts every key.
const Prefix = "puts/"

const keysPerConnection = 1000

// Load is a closed loop of puts. It ends after Duration or after Ops puts per connection, whichever is set.
type Load struct {
	Connections, InFlight int // InFlight is per connection
	ValueBytes            int // at least 8: a value starts with the time of its put, which sentAt reads
	Duration              time.Duration
	Ops                   int
	Interval              time.Duration // if set, it is an open loop with this time between two requests
	Keys                  int           // per connection, in a scattered order; 0 means keysPerConnection, in turn
	Reads                 bool          // get the keys instead, linearizably
}

// Result is what the clients saw.
type Result struct {
	loop.Tally
	Began   time.Time
	Elapsed time.Duration
}

// Rate returns the successful puts per second.
func (r *Result) Rate() float64 { return float64(r.Succeeded) / r.Elapsed.Seconds() }

// sentAt returns the time at which a value was put.
func sentAt(value []byte) time.Time { return time.Unix(0, int64(binary.BigEndian.Uint64(value))) }

// Run spreads the connections over urls, which are plain HTTP.
func (l Load) Run(ctx context.Context, urls []string) (*Result, error) {
	var group errgroup.Group
	r := &Result{Began: time.Now()}
	for client := range l.Connections {
		group.Go(func() error { return l.runClient(ctx, client, urls[client%len(urls)], r) })
	}
	err := group.Wait()
	r.Elapsed = time.Since(r.Began)
	return r, err
}

// plan returns one connection's share of the load.
func (l Load) plan(client int, began time.Time) loop.Plan {
	p := loop.Plan{InFlight: l.InFlight, Calls: l.Ops, Tolerant: true}
	if l.Interval > 0 {
		p.Rate, p.Start = 1/(float64(l.Connections)*l.Interval.Seconds()), began.Add(time.Duration(client)*l.Interval)
	}
	if l.Duration > 0 {
		p.Until = began.Add(l.Duration)
	}
	return p
}

// keyNumber returns the key of a connection's n-th request.
func (l Load) keyNumber(n int) int {
	if l.Keys == 0 {
		return n % keysPerConnection
	}
	return loop.Scatter(n, l.Keys)
}

func (l Load) runClient(ctx context.Context, client int, url string, r *Result) error {
	conn, err := lean.Dial(ctx, strings.TrimPrefix(url, "http://"), nil, nil)
	if err != nil {
		return err
	}
	var key []byte
	value, sent := make([]byte, l.ValueBytes), 0
	load := lean.Load{
		Plan: l.plan(client, r.Began), Tally: &r.Tally,
		Next: func(_ int, now time.Time, dst []byte) (string, []byte) {
			sent++
			key = fmt.Appendf(key[:0], "%s%d/%d", Prefix, client, l.keyNumber(sent))
			binary.BigEndian.PutUint64(value, uint64(now.UnixNano()))
			dst = protowire.AppendBytes(protowire.AppendTag(dst, 1, protowire.BytesType), key)
			if l.Reads {
				return "/etcdserverpb.KV/Range", dst
			}
			return "/etcdserverpb.KV/Put", protowire.AppendBytes(protowire.AppendTag(dst, 2, protowire.BytesType), value)
		},
	}
	_, err = conn.Run(ctx, load)
	return errors.Join(err, conn.Close())
}
