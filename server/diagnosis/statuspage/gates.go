package statuspage

import (
	"maps"
	"slices"
	"strings"

	"sluice/mailbox"
	"sluice/tracing/metrics"
)

// Gate is a limit that can make work wait or can reject it. Rates are per second.
type Gate struct {
	Name    string  `json:"name"`            // that of its setting, if it has one
	Limit   string  `json:"limit,omitempty"` // the value of the setting
	Waiting int     `json:"waiting"`         // items waiting now
	Held    float64 `json:"held"`            // rate of items that had to wait
	Closed  float64 `json:"closed"`          // share of the time in which anything was waiting, 0 to 1
	Queue   float64 `json:"queue"`           // average number of waiting items
	Refused float64 `json:"refused"`         // rate of rejected items
}

// gateReading is a gate's cumulative meters.
type gateReading struct {
	mailbox.GateStats
	refused uint64
}

// readGates reads the gates that make work wait, those that reject requests, and the send queues towards peers.
func readGates(m *metrics.Metrics) map[string]gateReading {
	waits, refusals := m.Gates(), m.Refusals()
	gates := make(map[string]gateReading, len(waits)+len(refusals))
	for name, s := range waits {
		gates[name] = gateReading{GateStats: s}
	}
	refuse := func(name string, n uint64) {
		g := gates[name]
		g.refused += n
		gates[name] = g
	}
	for name, n := range refusals {
		refuse(name, n)
	}
	boxes, _ := m.Flow()
	for _, box := range boxes {
		if s := box.Stats(); strings.HasPrefix(s.Name, "peer-") {
			for _, setting := range m.MailboxSettings(s.Name) {
				refuse(setting.Name, s.Rejected)
			}
		}
	}
	return gates
}

// gatesOf lists the gates by name, with their rates between two readings.
func gatesOf(now, before map[string]gateReading, rate func(float64) float64) []Gate {
	list := make([]Gate, 0, len(now))
	for _, name := range slices.Sorted(maps.Keys(now)) {
		g, was := now[name], before[name]
		list = append(list, Gate{
			Name: name, Waiting: g.Waiting, Held: rate(grown(g.Held, was.Held)),
			Closed: min(rate((g.Closed - was.Closed).Seconds()), 1), Queue: rate((g.Wait - was.Wait).Seconds()),
			Refused: rate(grown(g.refused, was.refused)),
		})
	}
	return list
}
