package compare

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"sluice/internal/version"
	"sluice/stages/replicate/peer"
)

// comparison collects the digests at one entry.
type comparison struct {
	own      digest
	first    int64 // see request
	summed   bool  // own has its History, which took sumTook
	sumTook  time.Duration
	outdated bool // this member or a peer cannot give its digest, so a new entry is needed
	reports  []report
}

func (c *comparison) has(member uint64) bool {
	return slices.ContainsFunc(c.reports, func(r report) bool { return r.member == member })
}

// begin returns a comparison at this member's latest entry with attributes.
func (w *Worker) begin() *comparison {
	for _, f := range slices.Backward(w.cfg.Store.Fingerprints()) {
		if f.Member == w.env.ID {
			return &comparison{own: digest{Fingerprint: f}, first: w.cfg.Store.CompactRevision()}
		}
	}
	return &comparison{outdated: true} // the entry has arrived in a snapshot
}

// attemptsMax is how many entries one round tries. A peer seldom passes two in a row.
const attemptsMax = 3

// gather asks the peers until a majority decides, all have responded or the time is up.
func (w *Worker) gather(ctx context.Context) (result outcome, opponent report) {
	for range attemptsMax {
		if w.current.outdated && len(w.unasked()) > 0 {
			publishing, cancel := context.WithTimeout(ctx, w.env.RequestTimeout)
			err := w.cfg.Publish(publishing)
			cancel()
			if err != nil {
				break
			}
			w.current = w.begin()
		}
		if !w.current.outdated {
			w.ask(ctx)
		}
		result, opponent = w.judge()
		if !w.current.outdated || result == confirmed || result == outvoted {
			break
		}
	}
	return result, opponent
}

func (w *Worker) judge() (outcome, report) {
	return judge(w.env.ID, w.current.own, w.standing, w.cfg.Network.Members().ConfState().GetVoters(), w.current.reports)
}

func (w *Worker) decided() bool {
	result, _ := w.judge()
	return result == confirmed || result == outvoted
}

// ask adds the digests of the peers that respond in time to the current comparison.
func (w *Worker) ask(ctx context.Context) {
	c, peers := w.current, w.unasked()
	if len(peers) == 0 || w.decided() {
		return
	}
	type reply struct {
		from uint64
		response
	}
	replies := make(chan reply, len(peers))
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, m := range peers {
		r := request{To: m.ID, ApplyVersion: version.Apply, Fingerprint: c.own.Fingerprint, First: c.first}
		calls.Go(func() { replies <- reply{m.ID, w.call(ctx, r)} })
	}
	if !c.summed { // while the peers compute theirs
		began := time.Now()
		sum, err := w.cfg.Store.HistorySum(c.first, c.own.Revision)
		c.own.History, c.summed, c.sumTook, c.outdated = sum, true, time.Since(began), err != nil
		if c.outdated {
			return
		}
	}
	patience := w.env.RequestTimeout
	if w.standing == starting {
		patience = w.env.Election
	}
	defer time.AfterFunc(patience+2*c.sumTook, cancel).Stop()
	for range peers {
		r := <-replies
		c.outdated = c.outdated || r.Outdated
		if r.Digest != nil {
			c.reports = append(c.reports, report{member: r.from, digest: *r.Digest, serving: r.Serving})
		}
		if w.decided() {
			return
		}
	}
}

// call repeats a request until the peer gives a final response, or ctx ends.
func (w *Worker) call(ctx context.Context, r request) response {
	body, err := json.Marshal(r)
	if err != nil {
		panic("compare: encode request: " + err.Error()) // it holds only numbers
	}
	for {
		var got response
		encoded, err := w.cfg.Network.Call(ctx, r.To, Call, body)
		if errors.Is(err, peer.ErrNoHandler) { // an older release
			return response{Abstains: true}
		}
		if err == nil && json.Unmarshal(encoded, &got) == nil && got != (response{}) {
			return got
		}
		select {
		case <-ctx.Done():
			return response{}
		case <-time.After(w.env.Heartbeat):
		}
	}
}
