// Package recording records the traffic of a running etcd or Sluice, and reads such a recording. It holds no values.
//
// A file is gzip-compressed JSON lines: a [Header], a [Change] for each key that existed, one for each write, and a
// [Summary]. A key is in base64.
package recording

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

const (
	formatName = "sluice-recording"
	// Version is that of the format. Adding a key does not change it.
	Version = 1
	// BytesMax bounds a recording before its compression.
	BytesMax = 1 << 30
	// valueBytesMax and lineBytesMax bound what a file may claim.
	valueBytesMax = 64 << 20
	lineBytesMax  = 16 << 20
	// DurationMax bounds the time that a recording covers.
	DurationMax = 24 * time.Hour
)

// Header is the first line.
type Header struct {
	Format  string    `json:"format"`
	Version int       `json:"version"`
	Began   time.Time `json:"began"`
	Partial bool      `json:"partial,omitempty"` // only one prefix was recorded
	Renamed bool      `json:"renamed,omitempty"`
}

// Change is a key that existed at the start, or a write to it.
type Change struct {
	Micros  int64  `json:"t,omitempty"` // since the watch began; 0 for a key that existed
	Key     []byte `json:"k"`
	Size    int    `json:"s,omitempty"` // of the value
	Lease   int64  `json:"l,omitempty"` // equal for the keys of one lease, but not its ID
	Deleted bool   `json:"d,omitempty"`
	Joined  bool   `json:"j,omitempty"` // it has the revision of the previous change
}

// Summary is the last line.
type Summary struct {
	Header  `json:"-"`
	Totals  `json:"-"`
	Seconds float64 `json:"seconds"`         // for which writes were watched
	Short   string  `json:"short,omitempty"` // why that was less than asked for
	// Share is the part of the cluster's revisions that were recorded. Rates are multiplied by it.
	Share     float64 `json:"share"`
	Rates     *Rates  `json:"rates,omitempty"`
	Unmetered string  `json:"unmetered,omitempty"` // why there are no Rates
}

// Totals count the changes of a file. Sizes are those of keys and values.
type Totals struct {
	StoredKeys, Events, Revisions int
	StoredBytes, WrittenBytes     int64
}

func (t *Totals) count(c *Change) {
	bytes := int64(len(c.Key) + c.Size)
	if c.Micros == 0 {
		t.StoredKeys, t.StoredBytes = t.StoredKeys+1, t.StoredBytes+bytes
		return
	}
	t.Events, t.WrittenBytes = t.Events+1, t.WrittenBytes+bytes
	if !c.Joined || t.Revisions == 0 {
		t.Revisions++
	}
}

// Rates are what the members' metrics have counted, per second and without the recorder's own watch.
type Rates struct {
	Server      string  `json:"server"`
	Seconds     float64 `json:"seconds"`                // that they cover
	Members     int     `json:"members"`                // whose metrics were read
	ClusterSize int     `json:"cluster_size,omitempty"` // 0 if the user may not list the members
	Reads       float64 `json:"reads"`
	Txns        float64 `json:"txns"`
	PlainWrites float64 `json:"plain_writes"` // puts and deletions outside of transactions
	Entries     float64 `json:"entries"`      // committed to the Raft log
	Grants      float64 `json:"grants"`
	Renewals    float64 `json:"renewals"`
	Events      float64 `json:"events"` // delivered to watchers
	SentBytes   float64 `json:"sent_bytes"`
	Watchers    float64 `json:"watchers"` // at the start or at the end
	CPU         float64 `json:"cpu_s"`
}

// line is any line after the header.
type line struct {
	*Change
	End *Summary `json:"end,omitempty"`
}

// writer writes a file in constant memory.
type writer struct {
	zip      *gzip.Writer
	bytes    int64
	bytesMax int64
}

var errFull = errors.New("it reached the size limit of 1 GiB")

// summaryBytes is reserved for the last line.
const summaryBytes = 4 << 10

func write[T Header | line](w *writer, value T, reserved int64) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if w.bytes+int64(len(encoded))+1+reserved > w.bytesMax {
		return errFull
	}
	n, err := w.zip.Write(append(encoded, '\n'))
	w.bytes += int64(n)
	return err
}

// Read reads a file.
func Read(ctx context.Context, path string) (*Recording, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the recording: %w", err)
	}
	defer func() { _ = f.Close() }()                         // it was only read
	defer context.AfterFunc(ctx, func() { _ = f.Close() })() // fails the next read
	r, err := decode(f, BytesMax)
	err = cmp.Or(ctx.Err(), err)
	if err != nil {
		return nil, fmt.Errorf("read the recording %s: %w", path, err)
	}
	return r, nil
}

var errForeign = errors.New("it was not written by sluice bench record, or has been unpacked or changed")

var errTooLarge = errors.New("unpacked, it is larger than the limit of 1 GiB")

// checkSize unpacks a file without parsing it, which is far quicker and needs no memory, and rewinds it. It skips a
// pipe, and leaves all other errors to the parser.
func checkSize(in io.ReadSeeker, bytesMax int64) error {
	var bytes int64
	if _, err := in.Seek(0, io.SeekStart); err != nil {
		return nil //nolint:nilerr // a pipe can be read only once
	}
	if zip, err := gzip.NewReader(in); err == nil {
		bytes, _ = io.CopyN(io.Discard, zip, bytesMax+1)
	}
	if bytes > bytesMax {
		return errTooLarge
	}
	_, err := in.Seek(0, io.SeekStart)
	return err
}

func decode(in io.ReadSeeker, bytesMax int64) (*Recording, error) {
	if err := checkSize(in, bytesMax); err != nil {
		return nil, err
	}
	zip, err := gzip.NewReader(in)
	if errors.Is(err, gzip.ErrHeader) || errors.Is(err, io.EOF) {
		return nil, errForeign
	}
	if err != nil {
		return nil, err
	}
	limited := &io.LimitedReader{R: zip, N: bytesMax + 1}
	lines := bufio.NewScanner(limited)
	lines.Buffer(nil, lineBytesMax)
	b := newBuilder()
	lines.Scan()
	switch err := json.Unmarshal(lines.Bytes(), &b.Header); {
	case lines.Err() == nil && (err != nil || b.Format != formatName):
		return nil, errForeign
	case err == nil && b.Version != Version:
		return nil, fmt.Errorf("it has the format version %d, and this program reads version %d", b.Version, Version)
	}
	number, ended := 1, false
	for err == nil && lines.Scan() {
		var l line
		number++
		err = json.Unmarshal(lines.Bytes(), &l)
		if err == nil {
			err, ended = b.add(l, ended), l.End != nil
		}
	}
	switch {
	case limited.N == 0:
		return nil, errTooLarge
	case errors.Is(lines.Err(), io.ErrUnexpectedEOF), err == nil && lines.Err() == nil && !ended:
		return nil, errors.New("its end is missing: the recorder was killed, or the copy is incomplete")
	case err == nil && errors.Is(lines.Err(), bufio.ErrTooLong) && b.Format != "":
		return nil, fmt.Errorf("it is damaged at line %d, which is too long", number+1)
	case err != nil || lines.Err() != nil:
		return nil, fmt.Errorf("it is damaged at line %d: %w", number, errors.Join(err, lines.Err()))
	}
	return b.finish(), nil
}
