package recording

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/bench/process"
)

// Scraper reads one member's metrics.
type Scraper func(context.Context) (map[string]float64, error)

// sample is the counters of all members at one time, with what the recorder's own watch had received until then.
type sample struct {
	at                               time.Time
	members                          []map[string]float64
	ownWatchers, ownEvents, ownBytes float64
}

// covers reports whether the sample includes a member.
func (s sample) covers(member uint64) bool {
	return slices.ContainsFunc(s.members, func(m map[string]float64) bool { return process.MayBeOf(m, member) })
}

func scrape(ctx context.Context, scrapers []Scraper, timeout time.Duration) (members []map[string]float64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, s := range scrapers {
		metrics, err := s(ctx)
		if err != nil {
			return nil, err
		}
		if _, found := metrics[watchers]; !found {
			return nil, errors.New("an endpoint has not the metrics of a member; it may be a proxy")
		}
		members = append(members, metrics)
	}
	return members, nil
}

const (
	watchers  = "etcd_debugging_mvcc_watcher_total"
	startTime = "process_start_time_seconds"
)

// restartedSince reports whether a member's counters have begun again.
func (s sample) restartedSince(first sample) bool {
	for i, m := range s.members {
		if m[startTime] > first.members[i][startTime]+1 {
			return true
		}
	}
	return false
}

// ratesSince returns the rates between two samples.
func (s sample) ratesSince(first sample) *Rates {
	seconds := s.at.Sub(first.at).Seconds()
	rate := func(prefix string, own float64) (sum float64) {
		for i, m := range s.members {
			for series, n := range m {
				if strings.HasPrefix(series, prefix) {
					sum += n - first.members[i][series]
				}
			}
		}
		return max(sum-own, 0) / seconds
	}
	calls := func(method string) float64 {
		return rate(fmt.Sprintf("grpc_server_started_total{grpc_method=%q", method), 0)
	}
	r := &Rates{
		Seconds: seconds, Members: len(s.members), Reads: calls("Range") + calls("RangeStream"), Txns: calls("Txn"),
		PlainWrites: calls("Put") + calls("DeleteRange"), Grants: calls("LeaseGrant"),
		Renewals:  rate(`grpc_server_msg_sent_total{grpc_method="LeaseKeepAlive"`, 0),
		Events:    rate("etcd_debugging_mvcc_events_total", s.ownEvents-first.ownEvents),
		SentBytes: rate("etcd_network_client_grpc_sent_bytes_total", s.ownBytes-first.ownBytes),
		CPU:       rate("process_cpu_seconds_total", 0),
		Entries:   rate("etcd_server_proposals_committed_total", 0) / float64(len(s.members)),
		Server:    process.ServerOf(s.members[0]),
	}
	var before float64
	for i, m := range s.members {
		r.Watchers, before = r.Watchers+m[watchers], before+first.members[i][watchers]
	}
	r.Watchers = max(r.Watchers-s.ownWatchers, before-s.ownWatchers, 0)
	const racingMax = 0.05 // of the recorder's own events, which it cannot count at the same moment as the members
	if r.Events*seconds < racingMax*(s.ownEvents-first.ownEvents)+2 && r.Watchers == 0 {
		r.Events = 0
	}
	return r
}
