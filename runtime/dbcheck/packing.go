package dbcheck

import (
	"fmt"
	"io"
)

// Packing is a format in which a snapshot file can be wrapped.
type Packing string

// The packings that PackingOf recognizes.
const (
	Plain Packing = ""
	Gzip  Packing = "gzip"
	Zstd  Packing = "zstd"
	Zip   Packing = "zip"
	xz    Packing = "xz"
	bzip2 Packing = "bzip2"
	tar   Packing = "tar"
	age   Packing = "age"
)

// PackingOf recognizes a file by its first bytes. A database begins with zeros, and an unreadable file counts as Plain.
func PackingOf(f io.ReaderAt) Packing {
	has := func(offset int64, magic string) bool {
		found := make([]byte, len(magic))
		n, _ := f.ReadAt(found, offset) // the caller's own reads report an error
		return string(found[:n]) == magic
	}
	switch {
	case has(0, "\x00"):
		return Plain
	case has(0, "\x1f\x8b\x08"):
		return Gzip
	case has(0, "\x28\xb5\x2f\xfd"), has(0, "\x50\x2a\x4d\x18"): // pzstd begins with a skippable frame
		return Zstd
	case has(0, "PK\x03\x04"):
		return Zip
	case has(0, "\xfd7zXZ\x00"):
		return xz
	case has(0, "BZh"):
		return bzip2
	case has(0, "age-encryption.org/"), has(0, "-----BEGIN AGE ENCRYPTED FILE"):
		return age
	case has(257, "ustar"):
		return tar
	}
	return Plain
}

// PackedError is the error for a file that may hold a sound snapshot, but must be unpacked.
type PackedError struct{ Packing Packing }

func (e PackedError) Error() string {
	remedy := "unpack it with " + string(e.Packing) + " -d"
	switch e.Packing {
	case age:
		remedy = "decrypt it with age --decrypt"
	case Zip:
		remedy = "unpack it with unzip"
	case tar:
		remedy = "unpack it with tar -xf"
	}
	return fmt.Sprintf("the file is in %s format: %s first", e.Packing, remedy)
}
