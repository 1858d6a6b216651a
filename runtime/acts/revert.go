package acts

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice/internal/keyscan"
	"sluice/internal/text"
	"sluice/stages/wire"
)

// These bound a command. It is left out beyond them.
const (
	spansMax        = 16 // deletions in the request
	commandBytesMax = 512
)

// span is the keys of one deletion. The key of a prefix is empty if it covers all keys.
type span struct {
	key, end []byte
	flag     string // of sluice revert; empty for a range that it cannot select
}

func spanOf(d *wire.DeleteRangeRequest) span {
	switch {
	case len(d.RangeEnd) == 0:
		return span{d.Key, append(slices.Clone(d.Key), 0), "--exact-key"}
	case string(d.Key) == "\x00" && string(d.RangeEnd) == "\x00":
		return span{nil, d.RangeEnd, "--prefix"}
	case bytes.Equal(d.RangeEnd, keyscan.End(d.Key)):
		return span{d.Key, d.RangeEnd, "--prefix"}
	}
	return span{d.Key, d.RangeEnd, ""}
}

func (s span) contains(key []byte) bool {
	return bytes.Compare(key, s.key) >= 0 && (string(s.end) == "\x00" || bytes.Compare(key, s.end) < 0)
}

// emptied returns prefixes and single keys that held exactly the deleted keys, or nil if the request shows none.
//
// It does not know which branches of a transaction ran. But prefixes are nested or disjoint, so the narrowest span that
// contains a deleted key lies within one that ran.
func emptied(r *wire.Request, keys [][]byte) (used []span) {
	var spans []span
	add := func(d *wire.DeleteRangeRequest) { spans = append(spans, spanOf(d)) }
	if r.Txn != nil {
		eachDelete(r.Txn, add)
	} else {
		add(r.DeleteRange)
	}
	if len(spans) > spansMax {
		return nil
	}
	slices.SortStableFunc(spans, func(a, b span) int { // other ranges, then single keys, then the longest prefixes
		return cmp.Or(cmp.Compare(a.flag, b.flag), cmp.Compare(len(b.key), len(a.key)))
	})
	needed := make([]bool, len(spans))
	for _, key := range keys {
		i := slices.IndexFunc(spans, func(s span) bool { return s.contains(key) })
		if i < 0 || spans[i].flag == "" {
			return nil
		}
		if !needed[i] {
			needed[i], used = true, append(used, spans[i])
		}
	}
	return used
}

// revertCommand returns the command that previews the return of the keys that spans had at a revision, or "".
// --only-deleted spares what has been written since.
func revertCommand(spans []span, revision int64) string {
	words := []string{"sluice revert"}
	for _, s := range spans {
		words = append(words, s.flag, text.Quote(spell(string(s.key))))
	}
	command := fmt.Sprintf("%s --only-deleted --to-revision %d", strings.Join(words, " "), revision)
	if len(spans) == 0 || len(command) > commandBytesMax {
		return ""
	}
	return command
}

// spell writes a key as sluice revert reads it.
func spell(key string) string {
	if text.Quote(key) == key && key[0] != '-' {
		return key
	}
	return strconv.QuoteToASCII(key)
}

// place says where some keys were, for event.Event.Names.
func place(keys [][]byte) string {
	prefix := keys[0]
	if len(keys) == 1 {
		return ", " + spell(text.Clip(prefix))
	}
	for _, key := range keys {
		n := 0
		for n < min(len(prefix), len(key)) && prefix[n] == key[n] {
			n++
		}
		prefix = prefix[:n]
	}
	if slash := bytes.LastIndexByte(prefix, '/'); slash > 0 {
		prefix = prefix[:slash+1]
	}
	return under(prefix)
}

func under(prefix []byte) string {
	if len(prefix) == 0 {
		return ""
	}
	return " under " + spell(text.Clip(prefix))
}
