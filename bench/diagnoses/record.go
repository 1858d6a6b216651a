package diagnoses

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"sluice/server/report"
)

// requestsKept is the number of slow requests whose evidence a trial keeps.
const requestsKept = 6

// record saves what a member gives to the advice, and the evidence of some verdicts.
func (c *cluster) record(ctx context.Context, o *outcome, member int) error {
	report, err := c.report(ctx, member)
	if err != nil {
		return err
	}
	data, err := json.Marshal(essentials(report))
	if err != nil {
		return err
	}
	data = bytes.ReplaceAll(data, []byte(c.Dir), []byte("DIR"))
	o.recorded.Causes, o.recorded.Report = o.causes, fractions.ReplaceAllFunc(data, round)
	o.recorded.Requests, err = c.slowRequests(o.since)
	return err
}

func (c *cluster) report(ctx context.Context, member int) (r report.Report, err error) {
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(c.Members[member].Dir, "admin.sock"))
		},
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/admin/cluster", nil)
	if err != nil {
		return r, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return r, err
	}
	err = errors.Join(json.NewDecoder(response.Body).Decode(&r), response.Body.Close())
	if err == nil && r.Cluster == nil {
		err = fmt.Errorf("read the report of %s: %s", name(member), response.Status)
	}
	return r, err
}

// essentials returns the parts of a report that the advice reads.
func essentials(r report.Report) report.Report {
	c := &report.Cluster{Self: r.Cluster.Self, Leader: r.Cluster.Leader, Findings: r.Cluster.Findings}
	for _, m := range r.Cluster.Members {
		if m.Figures != nil {
			m.Figures = &report.Figures{Clients: m.Figures.Clients}
		}
		m.Health, m.PeerURL = nil, ""
		c.Members = append(c.Members, m)
	}
	tunings := map[string]*report.Tuning{}
	for id, t := range r.Tuning {
		tunings[id] = &report.Tuning{
			Settings: t.Settings, Ceilings: t.Ceilings, Recent: t.Recent, Calls: t.Calls, Standouts: t.Standouts, Acks: t.Acks,
			Election: t.Election, Process: report.Process{Tracing: t.Tracing},
		}
	}
	return report.Report{Cluster: c, Tuning: tunings}
}

// fractions matches the values in JSON whose many digits would not compress.
var fractions = regexp.MustCompile(`":\d+\.\d+(e-\d+)?`)

func round(match []byte) []byte {
	value, _ := strconv.ParseFloat(string(match[2:]), 64) // the pattern has checked it
	return strconv.AppendFloat([]byte(`":`), value, 'g', 3, 64)
}

// slowRequests picks evidence from the members' logs, at equal distances in the requests' total time.
func (c *cluster) slowRequests(since time.Time) (picked []json.RawMessage, err error) {
	var all []json.RawMessage
	var ends []time.Duration
	var total time.Duration
	for _, file := range c.logs {
		log, err := os.ReadFile(file.Name())
		if err != nil {
			return nil, err
		}
		if bytes.Contains(log, []byte(`"msg":"slow request"`)) && !bytes.Contains(log, []byte(`"msg":"evidence"`)) {
			return nil, errors.New("recording needs a program that was built with the tag evidence")
		}
		for line := range bytes.Lines(log) {
			var r struct {
				Method, Took string
				TS           time.Time
				Evidence     json.RawMessage
			}
			if json.Unmarshal(line, &r) == nil && r.Evidence != nil && ofLoad(r.Method) && r.TS.After(since) {
				took, _ := time.ParseDuration(r.Took) // a line without one counts for nothing
				total += took
				all, ends = append(all, r.Evidence), append(ends, total)
			}
		}
	}
	for i, evidence := range all {
		if next := total * time.Duration(2*len(picked)+1) / (2 * requestsKept); ends[i] > next {
			picked = append(picked, evidence)
		}
	}
	return picked, nil
}
