package simulation

import (
	"bytes"
	"context"
	"strconv"
	"strings"
	"time"
)

// scrapeRegularly counts what a node's metrics show. What a process does in its last seconds is missed.
func (s *sim) scrapeRegularly(ctx context.Context, n *node) {
	for sleep(ctx, 15*time.Second) {
		s.scrape(ctx, n)
	}
}

func (s *sim) scrape(ctx context.Context, n *node) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var before map[string]int
	s.locked(func() { before = n.counters })
	page, _ := s.office.host.Get(ctx, n.ClientURL+"/metrics", "") // a member that is down has nothing to add
	s.mu.Lock()
	defer s.mu.Unlock()
	for line := range bytes.Lines(page) {
		if !bytes.HasPrefix(line, []byte("sluice_")) || !bytes.Contains(line, []byte("_total")) {
			continue
		}
		space := bytes.LastIndexByte(line, ' ')
		value, _ := strconv.ParseFloat(strings.TrimSpace(string(line[space:])), 64)
		if series := string(line[:space]); int(value) > before[series] {
			s.count(series, int(value)-before[series])
			before[series] = int(value)
		}
	}
}
