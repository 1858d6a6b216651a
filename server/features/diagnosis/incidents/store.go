package incidents

import (
	"bytes"
	"compress/flate"
	_ "embed" // for the dictionary
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"sluice/internal/durable/smallfile"
)

// The directory has numbered files, which are only appended to. A file is a series of frames, each with one minute:
//
//	magic, 4 bytes; CRC-32 of the rest; the minute as a Unix time, 8 bytes; the lengths of the two parts, 4 bytes each
//	the summary, in JSON
//	the Detail, in JSON, deflated with the dictionary
//
// Numbers are big-endian. A reader skips damage by searching for the next magic, whose zero byte no JSON contains.
// Files are deleted by their numbers and not by their age, so a wrong clock deletes nothing.
const (
	magic       = "\x00SH1"
	headerBytes = 24
	filesMax    = 15
	fileLimit   = smallfile.Limit(1) // MiB
	// frameBytesMax bounds a frame, and jsonBytesMax what its Detail inflates to.
	frameBytesMax = 128 << 10
	jsonBytesMax  = 1 << 20
)

// dictionary has the keys and sentences of a usual Detail. It is part of the format, and must never change.
//
//go:embed dictionary.txt
var dictionary []byte

// frame is a stored minute. Its parts alias the bytes that it was parsed from.
type frame struct {
	at              time.Time
	summary, detail []byte
}

// encoder makes frames. The zero value is ready, and keeps its compressor for the next frame.
type encoder struct {
	deflate *flate.Writer
}

func (e *encoder) encode(s summary, d Detail) ([]byte, error) {
	var detail bytes.Buffer
	if e.deflate == nil {
		e.deflate, _ = flate.NewWriterDict(&detail, flate.DefaultCompression, dictionary) // the level is valid
	} else {
		e.deflate.Reset(&detail)
	}
	if err := errors.Join(json.NewEncoder(e.deflate).Encode(d), e.deflate.Close()); err != nil {
		return nil, err
	}
	return frameOf(s, detail.Bytes())
}

func frameOf(s summary, detail []byte) ([]byte, error) {
	head, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	b := slices.Concat(make([]byte, headerBytes), head, detail)
	if len(b) > frameBytesMax {
		return nil, fmt.Errorf("the minute has %d bytes, and the limit is %d", len(b), frameBytesMax)
	}
	copy(b, magic)
	binary.BigEndian.PutUint64(b[8:], uint64(s.At.Unix()))
	binary.BigEndian.PutUint32(b[16:], uint32(len(head)))
	binary.BigEndian.PutUint32(b[20:], uint32(len(detail)))
	binary.BigEndian.PutUint32(b[4:], crc32.ChecksumIEEE(b[8:]))
	return b, nil
}

// eachFrame yields the intact frames in b.
func eachFrame(b []byte, yield func(frame)) {
	for {
		start := bytes.Index(b, []byte(magic))
		if start < 0 || len(b)-start < headerBytes {
			return
		}
		b = b[start:]
		middle := headerBytes + uint64(binary.BigEndian.Uint32(b[16:]))
		end := middle + uint64(binary.BigEndian.Uint32(b[20:]))
		if end > uint64(min(len(b), frameBytesMax)) || crc32.ChecksumIEEE(b[8:end]) != binary.BigEndian.Uint32(b[4:]) {
			b = b[1:]
			continue
		}
		yield(frame{time.Unix(int64(binary.BigEndian.Uint64(b[8:])), 0), b[headerBytes:middle], b[middle:end]})
		b = b[end:]
	}
}

func (f frame) decode() (m Minute, err error) {
	inflated := io.LimitReader(flate.NewReaderDict(bytes.NewReader(f.detail), dictionary), jsonBytesMax)
	return m, errors.Join(json.Unmarshal(f.summary, &m.Point), json.NewDecoder(inflated).Decode(&m.Detail))
}

// directory is the path of the files.
type directory string

// file is one of them.
type file struct {
	fs.FileInfo
	number uint64
}

const nameFormat = "%010d"

// list returns the files, the oldest first. It ignores other names.
func (d directory) list() (files []file, err error) {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		number, errName := strconv.ParseUint(entry.Name(), 10, 32)
		info, errInfo := entry.Info()
		if errName == nil && errInfo == nil && entry.Name() == fmt.Sprintf(nameFormat, number) {
			files = append(files, file{info, number})
		}
	}
	return files, err
}

// append adds a frame to the newest file, or begins another in place of the oldest.
func (d directory) append(encoded []byte) error {
	if err := os.Mkdir(string(d), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	files, err := d.list()
	if err != nil {
		return err
	}
	var number uint64
	kept := filesMax
	if len(files) > 0 {
		last := files[len(files)-1]
		number = last.number
		if !last.Mode().IsRegular() || last.Size()+int64(len(encoded)) > fileLimit.Bytes() {
			number, kept = number+1, filesMax-1
		}
	}
	for _, old := range files[:max(len(files)-kept, 0)] {
		if err := os.RemoveAll(filepath.Join(string(d), old.Name())); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(filepath.Join(string(d), fmt.Sprintf(nameFormat, number)),
		os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(encoded)
	return errors.Join(err, f.Close())
}

// scan yields the frames of the files that were written to since a time. It skips a file that it cannot read.
func (d directory) scan(since time.Time, yield func(frame)) error {
	files, err := d.list()
	for _, f := range files {
		if f.Mode().IsRegular() && !f.ModTime().Before(since) {
			content, _ := fileLimit.Read(filepath.Join(string(d), f.Name())) // its minutes become a gap
			eachFrame(content, yield)
		}
	}
	return err
}
