package recording

import (
	"cmp"
	"fmt"

	"sluice/bench/report/chart"
	"sluice/internal/text"
)

const (
	// watchersMax and LeasesMax bound what a replay sets up.
	watchersMax = 10_000
	LeasesMax   = 1000
	// These estimate the bytes of a response apart from keys and values, and those that each key adds.
	headerBytes, keyBytes = 32, 20
)

// Model is what a replay sends beside the recorded writes. Its rates are per second, at the recorded pace.
type Model struct {
	Reads       float64
	KeysPerRead float64
	ReadBytes   float64 // in a response, on average
	FailedTxns  float64 // transactions that went through the log, but made no revision
	Grants      float64
	Renewals    float64
	Conditional bool    // a write is a transaction with a comparison
	FanOut      float64 // the watchers that get a write, on average
	Watchers    int
	PrevKV      bool // they ask for the previous values
}

// Model derives from the metrics what a watch does not show.
func (r Summary) Model() Model {
	if r.Rates == nil || r.Seconds == 0 {
		return Model{}
	}
	rates, writes := r.Rates, float64(r.Events)
	revisions := float64(r.Revisions) / r.Seconds
	allRevisions := revisions / max(r.Share, 1e-9)
	idleTxns := min(max(rates.Txns+rates.PlainWrites-allRevisions, 0), rates.Txns)
	// The others only read. A lease takes one entry for its grant, and one for its end.
	failedTxns := min(max(rates.Entries-allRevisions-2*rates.Grants, 0), idleTxns)
	m := Model{
		Reads: r.Share * (rates.Reads + idleTxns - failedTxns), FailedTxns: r.Share * failedTxns,
		Grants: r.Share * rates.Grants, Renewals: r.Share * rates.Renewals,
		Conditional: rates.Txns-idleTxns+failedTxns > rates.PlainWrites,
		Watchers:    int(min(r.Share*rates.Watchers+0.5, watchersMax)),
	}
	sent := r.Share*rates.SentBytes - headerBytes*(revisions+m.Reads+m.FailedTxns+m.Grants+m.Renewals)
	if writes > 0 {
		events := r.Share * rates.Events
		m.FanOut = min(events*r.Seconds/writes, watchersMax)
		eventBytes := events * (float64(r.WrittenBytes)/writes + keyBytes)
		m.PrevKV = m.Conditional && sent >= 1.5*eventBytes
		sent -= eventBytes + events*headerBytes
		if m.PrevKV {
			sent -= eventBytes
		}
	}
	if m.Reads > 0 {
		perKey := float64(r.StoredBytes)/float64(max(r.StoredKeys, 1)) + keyBytes
		m.KeysPerRead = max(min(sent/m.Reads/perKey, float64(r.StoredKeys)), 1)
		m.ReadBytes = sent / m.Reads
	}
	return m
}

// Describe says in sentences what was recorded, and what a replay adds or assumes.
func (r Summary) Describe() []string { return append(r.recorded(), r.modelled()...) }

func (r Summary) recorded() []string {
	server := "a server"
	if r.Rates != nil {
		server = text.Printable(r.Rates.Server)
	}
	scope := map[bool]string{true: "one prefix of "}[r.Partial]
	lines := []string{fmt.Sprintf("Recorded: %s of %s%s at %s, with %d keys (%s in all), and %d writes (%s in all) "+
		"in %d revisions.",
		text.Duration(r.Length()), scope, server, r.Began.Format("2006-01-02 15:04 MST"), r.StoredKeys,
		text.Bytes(r.StoredBytes), r.Events, text.Bytes(r.WrittenBytes), r.Revisions)}
	if r.Short != "" {
		lines = append(lines, "The recording is shorter than was asked for, because "+text.Printable(r.Short)+".")
	}
	if r.Renamed {
		lines = append(lines, "The keys were renamed.")
	}
	return lines
}

func (r Summary) modelled() []string {
	const always = "Values are random bytes. Users, TLS, the JSON API, old revisions and compactions are not replayed."
	if r.Rates == nil {
		return []string{"A replay has only the writes, because the metrics could not be read: " +
			text.Printable(r.Unmetered) + ".", always}
	}
	m := r.Model()
	lines := []string{
		fmt.Sprintf("Modelled, because metrics show no keys of reads: %s linearizable reads a second, each of %s random "+
			"keys, %s lease grants and %s renewals a second, and %d watchers, of which %s get each write.",
			chart.Number(m.Reads), chart.Number(m.KeysPerRead), chart.Number(m.Grants), chart.Number(m.Renewals),
			m.Watchers, chart.Number(m.FanOut)),
		fmt.Sprintf("Modelled, because a watch shows no comparisons: writes are %s, and %s transactions a second fail "+
			"their comparison.", cmp.Or(map[bool]string{true: "conditional"}[m.Conditional], "unconditional"),
			chart.Number(m.FailedTxns)),
		always,
	}
	if r.Partial {
		lines = append(lines, fmt.Sprintf("Metrics cover all prefixes. This one is given %.0f %% of their rates, which is "+
			"its share of the revisions.", 100*r.Share))
	}
	if r.Rates.Seconds > 0 && r.Rates.Seconds < r.Seconds-2*sampleEvery.Seconds() {
		lines = append(lines, fmt.Sprintf("The metrics cover only the first %.0f s, because a member then restarted or "+
			"could not be read.", r.Rates.Seconds))
	}
	if r.Rates.Members < r.Rates.ClusterSize {
		lines = append(lines, fmt.Sprintf("Only the reads and watchers of %d of %d voters are counted. To count all, "+
			"give every voter's endpoint when you record.", r.Rates.Members, r.Rates.ClusterSize))
	}
	return lines
}
