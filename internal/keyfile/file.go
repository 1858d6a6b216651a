package keyfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice/internal/durable/smallfile"
)

// File is the content of a file, with its name for errors.
type File struct {
	Name string
	Data []byte
}

// Read reads a file. An empty path stands for an empty file.
func Read(path string) (f File, err error) {
	f.Name = path
	if path != "" {
		f.Data, err = smallfile.Data.Read(path)
	}
	return f, err
}

// SkippedError lists the parts of a file that cannot be used. It is returned together with the usable rest, so that a
// server can start with that and report the error.
type SkippedError struct {
	parts []string
}

func (e *SkippedError) Error() string {
	if len(e.parts) > 1 {
		return fmt.Sprintf("%s (the first of %d unusable parts)", e.parts[0], len(e.parts))
	}
	return e.parts[0]
}

// Skipped returns the number of parts that a SkippedError lists, and 0 for any other error.
func Skipped(err error) int {
	if e, ok := errors.AsType[*SkippedError](err); ok {
		return len(e.parts)
	}
	return 0
}

// Fatal reports whether err has come without a usable result.
func Fatal(err error) bool { return err != nil && Skipped(err) == 0 }

// skips collects the unusable parts of one or more files.
type skips []string

func (s *skips) add(f File, p part, fault string) {
	if text := fmt.Sprintf("%s, line %d: %s", f.Name, p.line, fault); !slices.Contains(*s, text) {
		*s = append(*s, text)
	}
}

func (s skips) err() error {
	if len(s) == 0 {
		return nil
	}
	return &SkippedError{s}
}

// missing returns the error for a file that has nothing of what it is for.
func (s skips) missing(f File, what string) error {
	if i := slices.IndexFunc(s, func(text string) bool { return strings.HasPrefix(text, f.Name+", ") }); i >= 0 {
		return fmt.Errorf("%s contains no %s (%s)", f.Name, what, strings.TrimPrefix(s[i], f.Name+", "))
	}
	return fmt.Errorf("%s contains no %s", f.Name, what)
}

// kind is what a block's label says that it holds.
type kind int

const (
	unknown kind = iota
	certificate
	privateKey
	publicKey
	revocationList
	auxiliary // tools write it beside keys
)

func (p part) kind() kind {
	switch label := p.label; {
	case label == "CERTIFICATE", label == "X509 CERTIFICATE", label == "TRUSTED CERTIFICATE":
		return certificate
	case strings.HasSuffix(label, "PRIVATE KEY"):
		return privateKey
	case strings.HasSuffix(label, "PUBLIC KEY"):
		return publicKey
	case label == "X509 CRL":
		return revocationList
	case strings.HasSuffix(label, "PARAMETERS"), strings.HasSuffix(label, "CERTIFICATE REQUEST"):
		return auxiliary
	}
	return unknown
}

// blocks returns the intact PEM blocks of the given kinds. It adds to s each part that is damaged, or is neither wanted
// nor of a known kind. usable, if not nil, says whether a block with an unknown label is wanted.
func (f File) blocks(s *skips, usable func(der []byte) bool, kinds ...kind) (found []part) {
	for _, p := range decode(f.Data) {
		switch {
		case p.fault != "":
			s.add(f, p, p.fault)
		case slices.Contains(kinds, p.kind()), p.kind() == unknown && usable != nil && usable(p.der):
			found = append(found, p)
		case p.kind() == unknown:
			s.add(f, p, unsupported(p))
		}
	}
	return found
}

func unsupported(p part) string { return fmt.Sprintf("a block of type %q is not supported", p.label) }
