// Package format defines the archive's objects, their names and how they form chains. See docs/contract/archive.md.
// Names hold everything that listing, takeover and pruning need, so none of these decrypts an object.
//
// The package does no I/O and reads no clock.
package format

import (
	"fmt"
	"hash/crc64"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// Version is the version of the format. It is part of each history's name and each object's header.
const Version = 1

// The directories of a history.
const (
	BaseDir = "base"
	PartDir = "part"
	LogDir  = "log"
)

const timeLayout = "20060102T150405.000000Z"

var historyName = regexp.MustCompile(`^v(\d+)-([0-9a-f]{16})-(\d{8}T\d{6}\.\d{6}Z)-[0-9a-f]{8}$`)

// History identifies one line of a cluster's changes. A restore or a forced new cluster starts another.
type History struct {
	Name      string
	Version   int
	ClusterID uint64
	Began     time.Time
}

// HistoryName returns a name that sorts after those of the cluster's histories that began earlier.
func HistoryName(clusterID uint64, began time.Time, random uint32) string {
	return fmt.Sprintf("v%d-%016x-%s", Version, clusterID, UploadID(began, random))
}

// ParseHistory reports whether name is that of a history, in any version of the format.
func ParseHistory(name string) (History, bool) {
	match := historyName.FindStringSubmatch(name)
	if match == nil {
		return History{}, false
	}
	f := fields{rest: match[1:]}
	return History{Name: name, Version: int(f.number(10)), ClusterID: f.number(16), Began: f.time()}, f.complete()
}

// Position identifies a log entry. The hash tells apart logs that have diverged; 0 means unknown.
type Position struct{ Index, Term, Hash uint64 }

// PositionOf returns the position of e.
func PositionOf(e *raftpb.Entry) Position {
	return Position{e.GetIndex(), e.GetTerm(), crc64.Checksum(e.Data, crc64.MakeTable(crc64.ECMA)) | 1}
}

// Matches reports whether p and q can be the same entry.
func (p Position) Matches(q Position) bool {
	return p.Index == q.Index && p.Term == q.Term && (p.Hash == q.Hash || p.Hash == 0 || q.Hash == 0)
}

func (p Position) encode() string {
	return fmt.Sprintf("%s-%d-%x", IndexBound(p.Index), p.Term, p.Hash)
}

// IndexBound sorts after the names of the bases and segments that end before index, and before all others.
func IndexBound(index uint64) string { return fmt.Sprintf("%020d", index) }

// Point is the state after an entry.
type Point struct {
	Position
	Revision     int64
	Time         time.Time // by which the uploader had applied the entry
	ApplyVersion int
}

// Stamp returns the time in RFC 3339, with the precision of the archive.
func (p Point) Stamp() string { return p.Time.Format("2006-01-02T15:04:05.000000Z07:00") }

func (p Point) encode() string {
	return fmt.Sprintf("%s-%d-%s-%d", p.Position.encode(), p.Revision, TimeBound(p.Time), p.ApplyVersion)
}

// Base is a snapshot of the database at a point. Its object is a Manifest, which is written after its parts.
type Base struct {
	Point
	Upload string // see UploadID
}

// Name returns the name of b in BaseDir.
func (b Base) Name() string { return b.encode() + "-" + b.Upload }

// Root returns the From of a segment that is uploaded before b is complete, and has no segment to continue.
func (b Base) Root() Position { return Position{Index: b.Index, Term: b.Term} }

// ParseBase is the inverse of Base.Name.
func ParseBase(name string) (Base, bool) {
	f := fields{rest: strings.Split(name, "-")}
	b := Base{Point: f.point(), Upload: UploadID(f.time(), uint32(f.number(16)))}
	return b, f.complete() && b.Name() == name
}

// UploadID identifies one attempt to upload a base.
func UploadID(began time.Time, random uint32) string {
	return fmt.Sprintf("%s-%08x", TimeBound(began), random)
}

// TimeBound sorts after the names of the parts whose upload began before t.
func TimeBound(t time.Time) string { return t.UTC().Format(timeLayout) }

// PartName returns the name of an upload's nth part in PartDir.
func PartName(upload string, n int) string { return fmt.Sprintf("%s-%06d", upload, n) }

// Segment is the committed entries after From, up to a point.
type Segment struct {
	Point
	From Position
}

// Name returns the name of s in LogDir.
func (s Segment) Name() string { return s.encode() + "-" + s.From.encode() }

// ParseSegment is the inverse of Segment.Name.
func ParseSegment(name string) (Segment, bool) {
	f := fields{rest: strings.Split(name, "-")}
	s := Segment{Point: f.point(), From: f.position()}
	return s, f.complete() && s.From.Index < s.Index && s.Name() == name
}

// fields parses the fields of a name in order.
type fields struct {
	rest    []string
	invalid bool
}

func (f *fields) complete() bool { return !f.invalid && len(f.rest) == 0 }

func (f *fields) next() (field string) {
	if len(f.rest) > 0 {
		field, f.rest = f.rest[0], f.rest[1:]
	}
	return field
}

func (f *fields) number(base int) uint64 {
	n, err := strconv.ParseUint(f.next(), base, 64)
	f.invalid = f.invalid || err != nil
	return n
}

func (f *fields) time() time.Time {
	t, err := time.Parse(timeLayout, f.next())
	f.invalid = f.invalid || err != nil
	return t
}

func (f *fields) position() Position { return Position{f.number(10), f.number(10), f.number(16)} }

func (f *fields) point() Point {
	return Point{Position: f.position(), Revision: int64(f.number(10)), Time: f.time(), ApplyVersion: int(f.number(10))}
}
