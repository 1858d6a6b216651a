package repair

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
)

// The names of the peer requests.
const (
	CallPermit = "repair-permit" // asks the leader for permission to restart
	CallOffer  = "repair-offer"  // asks whether a peer would be a donor, and for the size of its database
	StreamCopy = "repair"        // downloads a donor's database
)

// request is the body of all three requests.
type request struct {
	Member       uint64 `json:"member"`
	ApplyVersion int    `json:"applyVersion"`
	LastIndex    uint64 `json:"lastIndex,omitempty"` // of the requester's log
	Lineage      string `json:"lineage,omitempty"`   // see package lineage
}

func (r request) encode() []byte {
	body, err := json.Marshal(r)
	if err != nil {
		panic("repair: encode request: " + err.Error()) // it holds only numbers and text
	}
	return body
}

func decodeRequest(body []byte) (r request, err error) {
	if err := json.Unmarshal(body, &r); err != nil {
		return r, fmt.Errorf("decode repair request: %w", err)
	}
	return r, nil
}

// header is the first line of a download. Spaces precede it while the donor prepares. Unless it is a refusal, Bytes
// bytes of the database and their SHA-256 follow.
type header struct {
	Refusal string `json:"refusal,omitempty"`
	Removed bool   `json:"removed,omitempty"` // the refusal is ErrRemoved

	Index uint64 `json:"index,omitempty"`
	Term  uint64 `json:"term,omitempty"` // the donor's current term, not that of the entry at Index
	Bytes int64  `json:"bytes,omitempty"`
}

// readHeader returns the header of a download, or the donor's refusal as an error. The line must fit r's buffer.
func readHeader(r *bufio.Reader) (h header, err error) {
	first := byte(' ')
	for first == ' ' && err == nil {
		first, err = r.ReadByte()
	}
	var line []byte
	if err == nil {
		line, err = r.ReadSlice('\n')
	}
	if err == nil {
		err = json.Unmarshal(append([]byte{first}, line...), &h)
	}
	switch {
	case err != nil:
		return h, fmt.Errorf("read the donor's response: %w", err)
	case h.Removed:
		return h, ErrRemoved
	case h.Refusal != "":
		return h, errors.New(h.Refusal)
	case h.Bytes <= 0:
		return h, fmt.Errorf("the donor announced a database of %d bytes", h.Bytes)
	}
	return h, nil
}

// acceptOffer reads the response to CallOffer, which is a header with only a refusal or a size.
func acceptOffer(response io.Reader, checkRoom func(bytes int64) error) error {
	h, err := readHeader(bufio.NewReader(response))
	if err != nil {
		return err
	}
	return checkRoom(h.Bytes)
}

var errChecksum = errors.New("the download does not match its SHA-256 checksum")

// checkedBody reads the database of a download. It returns io.EOF only after the checksum has matched.
type checkedBody struct {
	r          io.Reader
	size, read int64
	sum        hash.Hash
	end        error
}

func newCheckedBody(r io.Reader, size int64) *checkedBody {
	return &checkedBody{r: r, size: size, sum: sha256.New()}
}

// Size lets the snapshot directory check its free space before the first byte.
func (b *checkedBody) Size() int64 { return b.size }

func (b *checkedBody) Read(p []byte) (int, error) {
	if b.read == b.size {
		if b.end == nil {
			b.end = b.readChecksum()
		}
		return 0, b.end
	}
	n, err := b.r.Read(p[:min(int64(len(p)), b.size-b.read)])
	b.read += int64(n)
	b.sum.Write(p[:n])
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

func (b *checkedBody) readChecksum() error {
	want := make([]byte, sha256.Size)
	if _, err := io.ReadFull(b.r, want); err != nil {
		return fmt.Errorf("the download ends without a checksum: %v", err) // must not match io.EOF
	}
	if !bytes.Equal(want, b.sum.Sum(nil)) {
		return errChecksum
	}
	return io.EOF
}
