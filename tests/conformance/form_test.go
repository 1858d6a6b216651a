//go:build integration || long

package conformance

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// wireForm is what a client can see of a response before it decodes it, with one fact on each line.
type wireForm []string

func (f *wireForm) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

// addFields adds every header or trailer. Only the presence counts of those whose value depends on the time or on IDs.
func (f *wireForm) addFields(kind string, fields http.Header) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if name == "Date" || name == "Content-Length" {
			f.add("%s %s", kind, name)
		} else {
			f.add("%s %s: %s", kind, name, strings.Join(fields[name], ", "))
		}
	}
}

// formExceptions are the facts that only Sluice's responses have. There is one more exception, which rawConn.chunk
// hides: etcd sends the newline after a message of more than 2 KiB as a chunk of its own, which etcd3gw fails to parse.
// docs/differences.md lists both under "HTTP and gRPC".
var formExceptions = []string{"header X-Accel-Buffering: no"}

// sameForm fails the test unless both servers give a response of the same form.
func sameForm(t *testing.T, p *pair, what string, ask func(s *party) wireForm) {
	t.Helper()
	ref, got := both(p, ask)
	expectForm(t, what, ref, got)
}

func expectForm(t *testing.T, what string, ref, got wireForm) {
	t.Helper()
	got = slices.DeleteFunc(got, func(fact string) bool { return slices.Contains(formExceptions, fact) })
	if failed := slices.IndexFunc(ref, func(fact string) bool { return strings.HasPrefix(fact, "error") }); failed >= 0 {
		t.Errorf("%.200s: the reference gives %s", what, ref[failed])
	} else if !slices.Equal(ref, got) {
		t.Errorf("%.200s\nonly the reference: %.900q\nonly sluice:        %.900q", what, ref.without(got), got.without(ref))
	}
}

// without returns f without the facts at its start and end that other shares.
func (f wireForm) without(other wireForm) string {
	for len(f) > 0 && len(other) > 0 && f[0] == other[0] {
		f, other = f[1:], other[1:]
	}
	for len(f) > 0 && len(other) > 0 && f[len(f)-1] == other[len(other)-1] {
		f, other = f[:len(f)-1], other[:len(other)-1]
	}
	return strings.Join(f, " | ")
}

// exactNumberMax bounds the numbers that LuaJIT and lua-cjson print without rounding.
const exactNumberMax = 1e14

var (
	ownNumber = regexp.MustCompile(`"(cluster_id|member_id|raft_term|leader|ID|raftIndex|raftTerm|raftAppliedIndex|` +
		`dbSize|dbSizeInUse|hash|remaining_bytes)":("?)([0-9]+)`)
	ownText     = regexp.MustCompile(`"(clientURLs|peerURLs|token|blob|storageVersion)":(\[?)"[^"]*"`)
	firstKey    = regexp.MustCompile(`"(kvs?|prev_kvs?)":`)
	anyRevision = regexp.MustCompile(`"([a-z_]*revision|rev)":("?)([0-9]+)`)
)

// maskNumbers keeps only the JSON type and the size of the numbers that pattern matches.
func maskNumbers(pattern *regexp.Regexp, text string) string {
	return pattern.ReplaceAllStringFunc(text, func(field string) string {
		m := pattern.FindStringSubmatch(field)
		size := "small"
		if n, err := strconv.ParseUint(m[3], 10, 64); err != nil || n >= exactNumberMax {
			size = "large"
		}
		return fmt.Sprintf("%q:%s%s", m[1], m[2], size)
	})
}

// describePiece describes the payload of a chunk or frame as a client sees it that parses each by itself. JSON keeps
// its types, its escapes and the order of its keys. Spaces are removed, because package protojson varies them by build.
func describePiece(piece []byte) string {
	const shownBytesMax = 4000
	body := bytes.TrimRight(piece, "\n")
	ending := strings.Repeat(" and a newline", len(piece)-len(body))
	var compact bytes.Buffer
	if json.Compact(&compact, body) != nil {
		if len(body) > shownBytesMax {
			return "a part of a message" + ending
		}
		return fmt.Sprintf("%q%s", body, ending)
	}
	head, tail := compact.Bytes(), ""
	if at := firstKey.FindIndex(head); at != nil && len(head) > shownBytesMax { // only stored data follows
		head, tail = head[:at[0]], fmt.Sprintf("... %d bytes, CRC %x", len(head[at[0]:]), crc32.ChecksumIEEE(head[at[0]:]))
	}
	text := maskNumbers(ownNumber, strings.ReplaceAll(withoutLockSuffixes(string(head)), "\u00a0", " "))
	return ownText.ReplaceAllString(text, `"$1":$2""`) + tail + ending
}
