package lean

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"sluice/bench/load/loop"
)

// Load is a loop of unary calls on one connection, all made by one goroutine. Its plan needs an InFlight.
type Load struct {
	loop.Plan
	// Next appends the message of the slot's next call, due then, to dst.
	Next func(slot int, due time.Time, dst []byte) (method string, msg []byte)
	// Answer looks at an answer; nil if the status says enough. msg is valid during the call only.
	Answer func(slot int, msg []byte) error
	// Tally, unless nil, counts the calls.
	Tally *loop.Tally
}

// ErrNoAnswer is reported for a call that ended well without a message.
var ErrNoAnswer = errors.New("the call ended without a message")

// run is a Load being worked off.
type run struct {
	Load
	conn     *Conn
	began    int // calls
	ended    int
	free     []int       // slots
	calls    []loop.Call // by slot
	answered []bool
	// The next call, while the server's window has no room for it.
	held   bool
	slot   int
	method string
	msg    []byte
}

// Run works off l on a connection of its own. The address and config are as for Dial.
func Run(ctx context.Context, address string, config *tls.Config, l Load) error {
	c, err := Dial(ctx, address, config, nil)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // all calls have returned
	_, err = c.Run(ctx, l)
	return err
}

// Run works off l and returns how many calls were answered, all with status OK unless l is Tolerant: any other
// ends it with an error. It ends early when ctx does.
func (c *Conn) Run(ctx context.Context, l Load) (int, error) {
	stop := context.AfterFunc(ctx, func() { c.socket.Close() })
	defer stop()
	if l.Start.IsZero() {
		l.Start = time.Now()
	}
	r := &run{Load: l, conn: c, calls: make([]loop.Call, l.InFlight), answered: make([]bool, l.InFlight)}
	for slot := range l.InFlight {
		r.free = append(r.free, l.InFlight-1-slot)
	}
	before := c.handler
	c.handler = r
	defer func() { c.handler = before }()
	for {
		next, err := r.begin()
		if err != nil {
			return r.ended, err
		}
		if r.began == r.ended && next.IsZero() {
			return r.ended, c.Flush()
		}
		if err := c.Poll(next); err != nil {
			return r.ended, errors.Join(err, context.Cause(ctx))
		}
	}
}

// begin starts the calls that are due, and returns when the next one is: zero if only an answer can allow
// one, or if none is to come.
func (r *run) begin() (next time.Time, err error) {
	now := time.Now()
	for r.held || len(r.free) > 0 {
		due, ok := r.Due(r.began, now)
		if !ok {
			return time.Time{}, nil
		}
		if due.After(now) {
			return due, nil
		}
		if !r.held {
			r.slot, r.held = r.free[len(r.free)-1], true
			r.free = r.free[:len(r.free)-1]
			r.calls[r.slot] = loop.Call{N: r.began, Slot: r.slot, Due: due}
			r.method, r.msg = r.Next(r.slot, due, r.msg[:0])
		}
		if !r.conn.CanOpen(len(r.msg)) {
			if r.began == r.ended {
				return now.Add(time.Millisecond), nil // the server's window is still to come
			}
			return time.Time{}, nil
		}
		s := r.conn.Open(r.method)
		s.Tag = r.slot
		if err := r.conn.Send(s, r.msg, true); err != nil {
			return time.Time{}, err
		}
		r.answered[r.slot] = false
		r.held = false
		r.began++
		if len(r.conn.out) > readBytes {
			if err := r.conn.Flush(); err != nil {
				return time.Time{}, err
			}
		}
	}
	return time.Time{}, nil
}

func (r *run) Message(s *Stream, msg []byte) error {
	r.answered[s.Tag] = true
	if r.Answer == nil {
		return nil
	}
	return r.Answer(s.Tag, msg)
}

func (r *run) Ended(s *Stream, err error) error {
	if err == nil && !r.answered[s.Tag] {
		err = ErrNoAnswer
	}
	if r.Tally != nil {
		r.Tally.Add(loop.Outcome{Call: r.calls[s.Tag], Ended: time.Now(), Err: err})
	}
	if err != nil && !r.Tolerant {
		return fmt.Errorf("call %d: %w", r.ended, err)
	}
	r.ended++
	r.free = append(r.free, s.Tag)
	return nil
}
