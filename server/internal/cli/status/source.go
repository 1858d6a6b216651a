package status

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"sluice/internal/condition"
	"sluice/server/admin"
	"sluice/server/internal/adminclient"
	"sluice/server/internal/redact"
	"sluice/server/web/pipeline"
)

// hedgeAfter is how long an endpoint may take before the next one is tried as well.
const hedgeAfter = 500 * time.Millisecond

// source fetches a cluster's figures from the first member that responds.
type source struct {
	clients []*adminclient.Client // one for each endpoint; the last one that responded is first
	timeout time.Duration
}

func newSource(t adminclient.Target, timeout time.Duration) (*source, error) {
	s := &source{timeout: timeout}
	endpoints := t.Endpoints
	for i := range max(len(endpoints), 1) {
		if len(endpoints) > 0 {
			t.Endpoints = endpoints[i : i+1]
		}
		c, err := adminclient.New(t)
		if err != nil {
			return nil, err
		}
		s.clients = append(s.clients, c)
	}
	return s, nil
}

func (s *source) close() {
	for _, c := range s.clients {
		c.Close()
	}
}

// fetch returns the cluster with its findings. If no member responds, that is the only finding.
func (s *source) fetch(ctx context.Context) *pipeline.Cluster {
	report, err := s.first(ctx)
	if err != nil {
		text := "No member has reported the cluster's status: " + strings.ReplaceAll(err.Error(), "\n", "; ")
		return &pipeline.Cluster{At: time.Now(), Members: []pipeline.Member{}, Findings: []pipeline.Finding{
			{Level: condition.Bad, Kind: condition.Unreachable, Text: redact.Text(text)},
		}}
	}
	c := report.Cluster
	for i := range c.Members { // an older member lists the client URLs only here
		if m, urls := &c.Members[i], report.ClientURLs[c.Members[i].ID]; m.ClientURL == "" && len(urls) > 0 {
			m.ClientURL = redact.Text(urls[0])
		}
	}
	c.Findings, c.Summary = c.Assess()
	return c
}

// first returns the first response. A member that hangs delays the others by hedgeAfter only.
func (s *source) first(ctx context.Context) (*admin.Cluster, error) {
	type response struct {
		client int
		report *admin.Cluster
		err    error
	}
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	responses, failures := make(chan response, len(s.clients)), make([]error, len(s.clients))
	for sent, received := 0, 0; received < len(s.clients); {
		var hedge <-chan time.Time
		if i := sent; i < len(s.clients) {
			client := s.clients[i]
			requests.Go(func() {
				report, err := client.Cluster(ctx)
				responses <- response{i, report, err}
			})
			sent, hedge = sent+1, time.After(hedgeAfter)
		}
		select {
		case <-hedge:
		case r := <-responses:
			if r.err == nil {
				s.clients[0], s.clients[r.client] = s.clients[r.client], s.clients[0]
				return r.report, nil
			}
			failures[r.client] = r.err
			received++
		}
	}
	return nil, errors.Join(failures...)
}
