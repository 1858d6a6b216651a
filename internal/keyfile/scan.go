package keyfile

import (
	"bytes"
	"encoding/asn1"
	"encoding/base64"
	"regexp"
	"strings"
)

const (
	beginMarker = "-----BEGIN"
	labelDER    = "-DER" // no PEM label has a dash

	// base64LineMin is the length from which a line outside the blocks counts as data. A key's fingerprint is shorter.
	base64LineMin = 60
)

// The faults of a part.
const (
	faultTruncated = "the block is truncated or damaged"
	faultNoBegin   = "the block has no valid BEGIN line"
	faultPrefix    = "the BEGIN line starts with other text"
	faultBinary    = "binary data is not in PEM format"
)

var (
	marker     = regexp.MustCompile(`-----(BEGIN|END) ([^-]{0,40})-----`)
	base64Line = regexp.MustCompile(`^[A-Za-z0-9+/]+=*$`)
	hexLine    = regexp.MustCompile(`^[A-Fa-f0-9]+$`)
)

// part is a PEM block, a value in DER, or something that may have been either.
type part struct {
	line      int
	label     string // empty if unknown
	der       []byte // nil if it cannot be decoded
	encrypted bool
	fault     string // empty for an intact part
}

// scanner splits a file into parts.
type scanner struct {
	parts []part
	line  int
	open  bool            // the last part is a block that has not ended
	stray bool            // the last part is data outside any block, and may go on
	body  strings.Builder // of the open block
}

func scan(data []byte) []part {
	s := scanner{line: 1}
	for d := (decoder{rest: data}); len(d.rest) > 0; {
		if startsWithDER(d.rest) {
			d.rest = s.scanDER(d.rest)
			continue
		}
		text := d.line()
		for line := range strings.SplitSeq(text, "\r") {
			s.scanLine(strings.TrimSpace(line))
		}
		s.line += strings.Count(text, "\n")
	}
	return s.parts
}

// startsWithDER recognizes a sequence of at least 128 bytes. Its first two bytes cannot occur in UTF-8.
func startsWithDER(b []byte) bool { return len(b) >= 2 && b[0] == 0x30 && b[1] >= 0x81 && b[1] <= 0x84 }

// scanDER consumes a value in DER. A truncated one ends at the next PEM block.
func (s *scanner) scanDER(data []byte) (rest []byte) {
	end := bytes.Index(data, []byte(beginMarker))
	if end < 0 {
		end = len(data)
	}
	p := part{line: s.line, label: labelDER, fault: faultBinary}
	var value asn1.RawValue
	if _, err := asn1.Unmarshal(data[:end], &value); err == nil {
		p.der, p.fault, end = value.FullBytes, "", len(value.FullBytes)
	}
	s.parts, s.open, s.stray = append(s.parts, p), false, false
	return data[end:]
}

func (s *scanner) scanLine(line string) {
	for strings.Contains(line, "-----") && (s.open || !isComment(line)) {
		at := marker.FindStringSubmatchIndex(line)
		if at == nil {
			break
		}
		before, label := line[:at[0]], line[at[4]:at[5]]
		if line[at[2]:at[3]] == "BEGIN" {
			s.begin(label, before != "")
		} else {
			s.scanText(before)
			s.end(label)
		}
		line = strings.TrimSpace(line[at[1]:])
	}
	s.scanText(line)
}

func isComment(line string) bool {
	return strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") || strings.HasPrefix(line, "//")
}

// begin opens a block. One with a prefix has a fault, because the prefix may be meant to disable it.
func (s *scanner) begin(label string, prefixed bool) {
	p := part{line: s.line, label: label, fault: faultTruncated}
	if prefixed {
		p.fault = faultPrefix
	}
	s.parts, s.open, s.stray = append(s.parts, p), true, false
	s.body.Reset()
}

func (s *scanner) end(label string) {
	if !s.open {
		s.addStray(faultNoBegin)
		s.parts[len(s.parts)-1].label, s.stray = label, false
		return
	}
	s.open = false
	p := &s.parts[len(s.parts)-1]
	der, err := base64.StdEncoding.DecodeString(s.body.String())
	if err != nil || len(der) == 0 || label != p.label {
		return
	}
	p.der = der
	if p.fault == faultTruncated {
		p.fault = ""
	}
}

// scanText takes a line, or a piece of one, that has no marker.
func (s *scanner) scanText(text string) {
	switch {
	case s.open && s.body.Len() == 0 && strings.Contains(text, ":"): // a header
		p := &s.parts[len(s.parts)-1]
		p.encrypted = p.encrypted || strings.HasPrefix(text, "DEK-Info:")
	case s.open:
		for field := range strings.FieldsSeq(text) {
			s.body.WriteString(field)
		}
	case isBinary(text):
		s.addStray(faultBinary)
	case isComment(text):
	case strings.Contains(text, "-----BEG"), strings.Contains(text, "-----END "),
		len(text) >= base64LineMin && base64Line.MatchString(text) && !hexLine.MatchString(text):
		s.addStray(faultNoBegin)
	}
}

// isBinary allows the terminators of C strings and of DOS files.
func isBinary(text string) bool {
	return text != "\x00" && strings.ContainsFunc(text, func(r rune) bool { return r < '\t' })
}

func (s *scanner) addStray(fault string) {
	if !s.stray {
		s.parts, s.stray = append(s.parts, part{line: s.line, fault: fault}), true
	}
}
