package recording

import (
	"bytes"
	"compress/gzip"
	"math/rand/v2"
	"strings"
	"testing"
)

const (
	header = `{"format":"sluice-recording","version":1,"began":"2027-01-01T00:00:00Z"}` + "\n"
	// The keys b and a exist. One revision writes c and deletes a.
	changes = `{"k":"Yg==","s":10,"l":77}
{"k":"YQ==","s":5}
{"t":500000,"k":"Yw==","s":7,"l":77}
{"t":500000,"k":"YQ==","d":true,"j":true}
`
	summary = `{"end":{"seconds":2,"share":1,"rates":{"server":"etcd 3.7.4","members":1,"reads":3,"events":2}}}` + "\n"
)

func zipped(text string) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write([]byte(text)) // a buffer cannot fail
	_ = w.Close()
	return out.Bytes()
}

func TestFormatOneIsRead(t *testing.T) {
	r, err := decode(bytes.NewReader(zipped(header+changes+summary)), BytesMax)
	if err != nil {
		t.Fatal(err)
	}
	wantKeys := [3]Key{{"a", 5, 0, true}, {"b", 10, 1, true}, {"c", 7, 1, false}}
	wantWrites := [2]Write{{At: 5e8, Key: 2, Size: 7, Lease: 1}, {At: 5e8, Deleted: true, Joined: true}}
	if len(r.Keys) != 3 || [3]Key(r.Keys) != wantKeys || len(r.Writes) != 2 || [2]Write(r.Writes) != wantWrites {
		t.Errorf("got %+v and %+v", r.Keys, r.Writes)
	}
	if m := r.Model(); r.Revisions != 1 || m.Reads != 3 || m.FanOut != 2 {
		t.Errorf("got %d revisions and %+v", r.Revisions, m)
	}
}

func TestBadFilesAreRefusedWithTheirCause(t *testing.T) {
	whole := header + changes + summary
	for _, c := range []struct {
		file []byte
		want string
	}{
		{nil, "not written by sluice bench record"},
		{[]byte(whole), "has been unpacked"},
		{zipped(`{"Format":1}`), "not written by sluice bench record"},
		{zipped(strings.Replace(whole, `"version":1`, `"version":2`, 1)), "format version 2"},
		{zipped(header + changes), "its end is missing"},
		{zipped(whole)[:100], "its end is missing"},
		{zipped(whole + changes), "data follows the summary"},
		{zipped(header + "{\n" + summary), "damaged at line 2"},
		{zipped(strings.Replace(whole, `"s":7`, `"s":-7`, 1)), "damaged at line 4"},
		{zipped(strings.Replace(whole, `"seconds":2`, `"seconds":0.1`, 1)), "summary is impossible"},
		{zipped(header + strings.Repeat(changes, 100) + summary), "larger than the limit"},
		{zipped(strings.Replace(whole, `"reads":3`, `"reads":1e9`, 1)), "summary is impossible"},
		{zipped(strings.Replace(whole, `"share":1`, `"share":1.5`, 1)), "summary is impossible"},
	} {
		_, err := decode(bytes.NewReader(c.file), 4000)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestNoChangedByteGivesAnotherRecording(t *testing.T) {
	file := zipped(header + changes + summary)
	want, err := decode(bytes.NewReader(file), BytesMax)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(file) {
		file[bit/8] ^= 1 << (bit % 8)
		got, err := decode(bytes.NewReader(file), BytesMax)
		if err == nil && (got.Totals != want.Totals || *got.Rates != *want.Rates) {
			t.Errorf("bit %d: got %+v", bit, got)
		}
		file[bit/8] ^= 1 << (bit % 8)
	}
}

func TestRenamingKeepsLengthsSlashesAndSharedPrefixes(t *testing.T) {
	shared := func(a, b []byte) (n int) {
		for n < min(len(a), len(b)) && a[n] == b[n] {
			n++
		}
		return n
	}
	const alphabet = "ab/\x00\xff~"
	r, random := newRenamer(), rand.New(rand.NewPCG(1, 0))
	word := func() (w []byte) {
		for range 1 + random.IntN(6) {
			w = append(w, alphabet[random.IntN(len(alphabet))])
		}
		return w
	}
	for range 20_000 {
		a, b := word(), word()
		x, y := r.rename(a), r.rename(b)
		if len(x) != len(a) || shared(x, y) != shared(a, b) || bytes.IndexByte(x, '/') != bytes.IndexByte(a, '/') {
			t.Fatalf("%q and %q became %q and %q", a, b, x, y)
		}
	}
	secret := []byte("/customers/a-very-secret-name")
	if bytes.Contains(r.rename(secret), []byte("secret")) || bytes.Equal(r.rename(secret), newRenamer().rename(secret)) {
		t.Errorf("the name can be told from %q", r.rename(secret))
	}
}

func TestOverlongLineIsNamed(t *testing.T) {
	_, err := decode(bytes.NewReader(zipped(header+strings.Repeat(" ", lineBytesMax+1))), BytesMax)
	if err == nil || !strings.Contains(err.Error(), "damaged at line 2") {
		t.Errorf("got %v", err)
	}
}

func TestSizeIsCheckedBeforeAnyLineIsParsed(t *testing.T) {
	_, err := decode(bytes.NewReader(zipped(header+"{\n"+strings.Repeat(changes, 10_000))), 500_000)
	if err == nil || !strings.Contains(err.Error(), "larger than the limit") {
		t.Errorf("got %v", err)
	}
}
