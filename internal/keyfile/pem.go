package keyfile

import (
	"bytes"
	"encoding/pem"
	"regexp"
	"strings"
)

// The faults of a part.
const (
	faultTruncated = "the block is truncated or damaged"
	faultJoined    = "the block has no line break after its END line"
	faultPrefix    = "the BEGIN line is indented or starts with other text"
	faultNoBegin   = "the block has no valid BEGIN line"
	faultEncoding  = "the data is binary, or the file mixes text encodings; save it as PEM in UTF-8"
)

var (
	comment   = regexp.MustCompile(`^\s*(#|;|//)`)
	beginLine = regexp.MustCompile(`^\s*-----BEGIN ([^-]*)-----\s*$`)
	// notText matches control characters, and PEM's dashes in another encoding that were read as UTF-16.
	notText = regexp.MustCompile(`[\x00-\x08\x{2d2d}\x{2d00}]`)
	// A line of base64 outside the blocks is lost data, unless it is a fingerprint in hex.
	base64Line = regexp.MustCompile(`^\s*[A-Za-z0-9+/]{60,}=*\s*$`)
	hexLine    = regexp.MustCompile(`^[\sA-Fa-f0-9]+$`)
)

// part is a PEM block, or something that package pem skipped and that is not a comment.
type part struct {
	line      int
	label     string // empty if unknown
	der       []byte
	encrypted bool
	fault     string // empty for a block
}

// decode returns the parts of a PEM file in order.
func decode(data []byte) (parts []part) {
	text, line := []byte(Text(data)), 1
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return append(parts, skippedParts(text, line)...)
		}
		consumed := text[:len(text)-len(rest)]
		skipped := consumed[:bytes.LastIndex(consumed, []byte("-----BEGIN "))]
		parts = append(append(parts, skippedParts(skipped, line)...), part{
			line: line + bytes.Count(skipped, []byte("\n")), label: block.Type, der: block.Bytes,
			encrypted: block.Headers["DEK-Info"] != "",
		})
		text, line = rest, line+bytes.Count(consumed, []byte("\n"))
	}
}

// skippedParts reports each BEGIN line in text that package pem skipped, and data that lacks one. The text starts at
// line first.
func skippedParts(text []byte, first int) (parts []part) {
	open := false // the last part has had no END line
	for i, line := range strings.Split(string(text), "\n") {
		begins, ends := strings.Contains(line, "-----BEG"), strings.Contains(line, "-----END ")
		fault := ""
		switch {
		case notText.MatchString(line) && (begins || !open || parts[len(parts)-1].fault != faultEncoding):
			fault = faultEncoding
		case comment.MatchString(line):
			continue
		case open && begins && strings.HasPrefix(line, "-----END "):
			parts[len(parts)-1].fault, fault, ends = faultJoined, faultPrefix, false
		case strings.HasPrefix(line, "-----BEG"):
			fault = faultTruncated
		case begins:
			fault = faultPrefix
		case !open && (ends || base64Line.MatchString(line) && !hexLine.MatchString(line)):
			fault = faultNoBegin
		}
		if fault != "" {
			p := part{line: first + i, fault: fault}
			label := beginLine.FindStringSubmatch(line)
			if label != nil {
				p.label = label[1]
			}
			parts, open = append(parts, p), true
		}
		if open && strings.Contains(line, "X509 CRL-----") { // also at the end of what began as another block
			parts[len(parts)-1].label = "X509 CRL"
		}
		open = open && !ends
	}
	return parts
}
