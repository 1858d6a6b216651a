package h2

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Representations of HPACK (RFC 7541 section 6) and entries of its static table.
const (
	hpackIndexed     = 0x80
	hpackIncremental = 0x40
	hpackTableSize   = 0x20
	hpackLiteral     = 0x00

	staticStatus200   = 8
	staticStatus      = 8 // the first entry of this name
	staticContentType = 31
	staticEntries     = 61

	contentTypeGRPC = "application/grpc"
)

// encoder writes the header blocks of one connection. It puts the content type, the status OK and its empty message
// into the table, so that the blocks of an ordinary response are four bytes in all; everything else goes as it is.
// A client that wants a table smaller than the default gets none.
type encoder struct {
	tableless   bool
	announce    bool // the table's end is to be said in the next block
	contentType bool // is in the table
	statusOK    bool // is in the table with its message, after the content type
}

// limit takes the client's bound of the table in bytes.
func (e *encoder) limit(bytes uint32) {
	if bytes < tableBytesDefault && !e.tableless {
		*e = encoder{tableless: true, announce: true}
	}
}

// begin starts a block.
func (e *encoder) begin(dst []byte) []byte {
	if e.announce {
		e.announce = false
		dst = append(dst, hpackTableSize) // to 0
	}
	return dst
}

// response appends the fields that every response begins with.
func (e *encoder) response(dst []byte, code int, subtype string) []byte {
	dst = e.code(dst, code)
	switch {
	case subtype != "":
		dst = appendInt(dst, hpackLiteral, 4, staticContentType)
		return appendString(dst, contentTypeGRPC+"+"+subtype)
	case e.tableless:
		dst = appendInt(dst, hpackLiteral, 4, staticContentType)
		return appendString(dst, contentTypeGRPC)
	case !e.contentType:
		e.contentType = true
		dst = appendInt(dst, hpackIncremental, 6, staticContentType)
		return appendString(dst, contentTypeGRPC)
	case e.statusOK:
		return append(dst, hpackIndexed|staticEntries+3)
	default:
		return append(dst, hpackIndexed|staticEntries+1)
	}
}

// code appends the status code of a response.
func (e *encoder) code(dst []byte, code int) []byte {
	if code == http.StatusOK {
		return append(dst, hpackIndexed|staticStatus200)
	}
	return appendString(appendInt(dst, hpackLiteral, 4, staticStatus), strconv.Itoa(code))
}

// status appends the status of a call. Like grpc-go, it also sends an empty message.
func (e *encoder) status(dst []byte, st *status.Status) []byte {
	switch {
	case st.Code() != codes.OK || st.Message() != "" || e.tableless || !e.contentType:
		dst = appendField(dst, "grpc-status", strconv.Itoa(int(st.Code())))
		return appendField(dst, "grpc-message", percentEncoded(st.Message()))
	case !e.statusOK:
		e.statusOK = true
		dst = appendString(appendString(append(dst, hpackIncremental), "grpc-status"), "0")
		return appendString(appendString(append(dst, hpackIncremental), "grpc-message"), "")
	}
	return append(dst, hpackIndexed|staticEntries+2, hpackIndexed|staticEntries+1)
}

// appendInt appends an integer with a prefix of n bits (RFC 7541 section 5.1).
func appendInt(dst []byte, first byte, n uint, v uint64) []byte {
	most := uint64(1)<<n - 1
	if v < most {
		return append(dst, first|byte(v))
	}
	return binary.AppendUvarint(append(dst, first|byte(most)), v-most)
}

func appendString(dst []byte, s string) []byte {
	return append(appendInt(dst, 0, 7, uint64(len(s))), s...)
}

// appendField appends a field that leaves no trace in the table.
func appendField(dst []byte, name, value string) []byte {
	return appendString(appendString(append(dst, hpackLiteral), name), value)
}

// detailsKey carries a status with details whole.
const detailsKey = "grpc-status-details-bin"

// statusDetails is the value of detailsKey, empty when st has no details.
func statusDetails(st *status.Status) string {
	if st.Code() == codes.OK {
		return ""
	}
	p := st.Proto()
	if len(p.GetDetails()) == 0 {
		return ""
	}
	b, err := proto.Marshal(p)
	if err != nil {
		return "" // the code and the message say what matters
	}
	return base64.RawStdEncoding.EncodeToString(b)
}

// appendMetadata appends what a handler has set. Names that belong to the protocol are left out, and skip.
func appendMetadata(dst []byte, md metadata.MD, skip string) []byte {
	for name, values := range md {
		if reserved(name) || name == skip {
			continue
		}
		for _, v := range values {
			if strings.HasSuffix(name, "-bin") {
				v = base64.RawStdEncoding.EncodeToString([]byte(v))
			}
			dst = appendField(dst, name, v)
		}
	}
	return dst
}

// metadataBytes is the size of md as a peer's limit counts it.
func metadataBytes(md metadata.MD) (n int) {
	for name, values := range md {
		for _, v := range values {
			n += len(name) + len(v)*4/3 + fieldOverhead
		}
	}
	return n
}

// fieldOverhead is what a limit counts for a field beyond its text (RFC 9113 section 6.5.2).
const fieldOverhead = 32

// reserved says whether a header belongs to the protocol, not to the application.
func reserved(name string) bool {
	if name == "" || name[0] == ':' {
		return true
	}
	switch name {
	case "content-type", "user-agent", "grpc-message-type", "grpc-encoding", "grpc-message", "grpc-status",
		"grpc-timeout", "te":
		return true
	}
	return false
}

// checkMetadata refuses what cannot be sent.
func checkMetadata(md metadata.MD) error {
	for name, values := range md {
		if name == "" {
			return status.Error(codes.Internal, "there is an empty key in the header")
		}
		if name[0] == ':' {
			continue // it is not sent
		}
		for i := range len(name) {
			c := name[i]
			if !(c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '.' || c == '-' || c == '_') {
				return status.Errorf(codes.Internal,
					"header key %q contains illegal characters not in [0-9a-z-_.]", name)
			}
		}
		if strings.HasSuffix(name, "-bin") {
			continue
		}
		for _, v := range values {
			for i := range len(v) {
				if v[i] < ' ' || v[i] > '~' {
					return status.Errorf(codes.Internal,
						"header key %q contains value with non-printable ASCII characters", name)
				}
			}
		}
	}
	return nil
}

// percentEncoded is a grpc-message: printable ASCII but for %, the rest by its bytes; what is not UTF-8 becomes
// the replacement character.
func percentEncoded(m string) string {
	plain := func(c byte) bool { return c >= ' ' && c <= '~' && c != '%' }
	i := 0
	for i < len(m) && plain(m[i]) {
		i++
	}
	if i == len(m) {
		return m
	}
	var out strings.Builder
	for _, r := range m { // an invalid byte comes as utf8.RuneError
		if r < utf8.RuneSelf && plain(byte(r)) {
			out.WriteByte(byte(r))
			continue
		}
		for _, b := range []byte(string(r)) {
			fmt.Fprintf(&out, "%%%02X", b)
		}
	}
	return out.String()
}

// appendBlock appends the header block that stands in dst from start, behind room for a frame header, as one
// frame, or as several where it is larger than the peer takes.
func appendBlock(dst []byte, start int, stream uint32, flags http2.Flags, frameMax int) []byte {
	block := dst[start+frameHeaderBytes:]
	h := frameHeader{kind: http2.FrameHeaders, flags: flags, stream: stream, length: len(block)}
	if len(block) <= frameMax {
		h.flags |= http2.FlagHeadersEndHeaders
		h.put(dst[start:])
		return dst
	}
	whole := append([]byte(nil), block...)
	dst = dst[:start]
	for len(whole) > 0 {
		h.length = min(len(whole), frameMax)
		if h.length == len(whole) {
			h.flags |= http2.FlagHeadersEndHeaders
		}
		dst = append(h.append(dst), whole[:h.length]...)
		whole = whole[h.length:]
		h.kind, h.flags = http2.FrameContinuation, 0
	}
	return dst
}
