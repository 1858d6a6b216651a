package usage

import (
	"errors"
	"fmt"

	"sluice/internal/text"
	"sluice/stages/apply/mvcc"
)

const (
	limitDefault   = 40
	limitMax       = 1000
	prefixBytesMax = 4096
)

// Query selects the rows of a Report.
type Query struct {
	Prefix string // only keys with this prefix
	Depth  int    // levels to list below Prefix; 0 goes deeper only where much is stored or written
	Limit  int    // rows; 0 is the default
}

// Check returns an error if q is out of range.
func (q Query) Check() error {
	switch {
	case q.Depth < 0:
		return errors.New("the depth must not be negative")
	case q.Limit < 0 || q.Limit > limitMax:
		return fmt.Errorf("the limit must be from 1 to %d", limitMax)
	case len(q.Prefix) > prefixBytesMax:
		return fmt.Errorf("the prefix must have at most %d bytes", prefixBytesMax)
	}
	return nil
}

// Report is the usage of a store at one revision.
type Report struct {
	Revision        int64 `json:"revision"`
	CompactRevision int64 `json:"compact_revision"` // 0 before the first compaction
	// RecentSeconds is the period that the recent writes cover. It is 0 if they are unknown, as for a file.
	RecentSeconds float64 `json:"recent_seconds"`
	Total         Row     `json:"total"` // all keys with the query's prefix
	// Rows are in tree order, with the largest siblings first. A row includes the deeper rows that follow it.
	Rows      []Row   `json:"rows"`
	Truncated bool    `json:"truncated"` // small rows of the requested levels are left out
	Quotas    []Quota `json:"quotas,omitempty"`
}

// Row is the usage of one prefix or key.
type Row struct {
	Prefix       string `json:"prefix"` // see Name
	Raw          []byte `json:"prefix_base64"`
	IsKey        bool   `json:"is_key"` // the row covers exactly this key
	Depth        int    `json:"depth"`  // 1 for a row that no other row includes
	Keys         int64  `json:"keys"`
	LiveBytes    int64  `json:"live_bytes"`
	HistoryBytes int64  `json:"history_bytes"`
	RecentWrites int64  `json:"recent_writes"`
	RecentBytes  int64  `json:"recent_bytes"`
}

// Bytes returns the size of the row's live keys and history.
func (r Row) Bytes() int64 { return r.LiveBytes + r.HistoryBytes }

func newRow(prefix string, u mvcc.Usage) Row {
	return Row{
		Prefix: text.Key(prefix), Raw: []byte(prefix), Keys: u.Keys, LiveBytes: u.LiveBytes, HistoryBytes: u.HistoryBytes,
		RecentWrites: u.Writes, RecentBytes: u.WrittenBytes,
	}
}

// Quota is a prefix quota of the member, and how much of it is used. A maximum of 0 is none.
type Quota struct {
	Rule      int    `json:"rule"`   // its position in admission-shares, from 1
	Prefix    string `json:"prefix"` // see Name
	Keys      int64  `json:"keys"`
	KeysMax   int64  `json:"keys_max"`
	LiveBytes int64  `json:"live_bytes"`
	BytesMax  int64  `json:"bytes_max"`
	WarnOnly  bool   `json:"warn_only"`
	Exceeded  int64  `json:"exceeded"` // writes that this member has refused or warned about
}

// PrefixEnd returns the smallest key above all keys with this prefix, or nil if there is none.
func PrefixEnd(prefix string) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			return append([]byte(prefix[:i]), prefix[i]+1)
		}
	}
	return nil
}
