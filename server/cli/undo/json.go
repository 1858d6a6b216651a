package undo

import (
	"bufio"
	"encoding/json"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/runtime/backup/archive/format"
)

// jsonPrinter encodes keys and values in base64, as etcdctl does.
type jsonPrinter struct{ out *bufio.Writer }

type jsonContent struct {
	Value []byte `json:"value"`
	Lease string `json:"lease,omitempty"`
}

func contentOf(kv *mvccpb.KeyValue) *jsonContent {
	if kv == nil {
		return nil
	}
	if kv.Value == nil {
		return &jsonContent{[]byte{}, leaseName(kv.Lease)} // not null
	}
	return &jsonContent{kv.Value, leaseName(kv.Lease)}
}

type jsonEvent struct {
	Revision int64  `json:"revision"`
	Change   string `json:"change"`
	Key      []byte `json:"key,omitempty"`
	*jsonContent
	*origin
}

func (p jsonPrinter) flush() error { return p.out.Flush() }

func (p jsonPrinter) compacted(revision int64) {
	_ = json.NewEncoder(p.out).Encode(jsonEvent{Revision: revision, Change: "compacted"})
}

func (p jsonPrinter) event(change string, kv *mvccpb.KeyValue, from *origin) {
	event := jsonEvent{Revision: kv.GetModRevision(), Change: change, Key: kv.GetKey(), origin: from}
	if change != "delete" {
		event.jsonContent = contentOf(kv)
	}
	_ = json.NewEncoder(p.out).Encode(event)
}

func (p jsonPrinter) archiveEnd(covered []format.Range, _ bool) {
	for _, g := range gaps(covered) {
		_ = json.NewEncoder(p.out).Encode(struct {
			jsonEvent
			Last int64 `json:"last_revision"`
		}{jsonEvent{Revision: g.first, Change: "gap"}, g.last})
	}
}

func (jsonPrinter) historyEnd(int64, bool)   {}
func (jsonPrinter) difference(*revertReport) {}

func (p jsonPrinter) result(r *revertReport) {
	type jsonChange struct {
		Key     []byte       `json:"key"`
		Action  string       `json:"action"`
		Outcome outcome      `json:"outcome"`
		Now     *jsonContent `json:"now"`
		Target  *jsonContent `json:"target"`
	}
	changes := []jsonChange{} // not null
	for _, c := range r.changes() {
		changes = append(changes, jsonChange{c.key, c.action(), c.outcome, contentOf(c.now), contentOf(c.target)})
	}
	_ = json.NewEncoder(p.out).Encode(struct {
		*revertReport
		Changes []jsonChange `json:"changes"`
	}{r, changes})
}
