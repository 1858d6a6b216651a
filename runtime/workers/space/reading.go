package space

import "fmt"

const (
	mebibyte  = 1 << 20
	unlimited = 1 << 60

	// Disk bytes that one byte of an entry may take. The database's pages can be half empty.
	logWeight      = 1
	databaseWeight = 2

	reserveBytesMin = 16 * mebibyte
	reserveBytesMax = 512 * mebibyte
	floorBytesMax   = 16 * mebibyte

	// Messages up to smallBytes, such as deletes and alarms, may go below the floor, down to smallFloorBytes.
	smallBytes      = 16 << 10
	smallFloorBytes = 1 * mebibyte
	// neededFloorBytes is the floor for all entries of a member without which nothing can commit.
	neededFloorBytes = 256 << 10
)

// defaultReserve returns the reserve for a volume on which the member can use budget bytes in total.
func defaultReserve(budget int64) int64 {
	return min(max(budget/8, min(reserveBytesMin, budget/3)), reserveBytesMax)
}

// Load is what a member has accepted but not yet written, and what it can reuse. All fields are bytes.
type Load struct {
	Queued    int64 // entries that are not applied yet
	Unflushed int64 // applied changes that are not in the database file yet
	Database  int64 // the size of the database file
	FreePages int64 // in the database file
}

// volume is a file system that holds the database, the log or both.
type volume struct {
	dir           string
	database, log bool
	free, reserve int64
}

func (v volume) name() string {
	switch {
	case v.database && v.log:
		return "data"
	case v.database:
		return "database"
	}
	return "log"
}

// String omits the path, because health endpoints need no authentication.
func (v volume) String() string {
	return fmt.Sprintf("the %s volume has %.1f MiB free, with a reserve of %.1f MiB",
		v.name(), float64(v.free)/mebibyte, float64(v.reserve)/mebibyte)
}

// floor is the part of the reserve that entries from peers and copies of the database must leave.
func (v volume) floor() int64 { return min(v.reserve/3, floorBytesMax) }

// weight returns the disk bytes that one byte of an entry may take.
func (v volume) weight() (n int64) {
	if v.database {
		n += databaseWeight
	}
	if v.log {
		n += logWeight
	}
	return n
}

// room returns the bytes beyond the reserve. Free pages count for up to half of the reserve, so that writes can
// resume after a compaction. They do not count in full, because they may be too scattered to use.
func (v volume) room(l Load) int64 {
	if v.database {
		return v.free - v.reserve + min(l.FreePages, v.reserve/2)
	}
	return v.free - v.reserve
}

// worstCase returns the most that the load may add to the volume.
func (v volume) worstCase(l Load) int64 {
	if v.database {
		return v.weight()*l.Queued + databaseWeight*l.Unflushed
	}
	return v.weight() * l.Queued
}

// expectedRoom returns the room that is likely to remain after the load. Queued entries are mostly in the log already.
func (v volume) expectedRoom(l Load) int64 {
	if v.database {
		return v.room(l) - l.Queued - l.Unflushed
	}
	return v.room(l)
}

// reading is the state of the volumes at one moment. Without volumes, nothing is limited.
type reading struct {
	volumes  []volume // the database's first
	load     Load     // FreePages is reduced by Volumes.scatteredBytes
	inFlight int64    // bytes of admitted client writes, which the load may or may not include
	needed   bool     // too few voters have room, so this one must not fall behind
}

// find returns the first volume for which test is true.
func (r reading) find(test func(volume) bool) (volume, bool) {
	for _, v := range r.volumes {
		if test(v) {
			return v, true
		}
	}
	return volume{}, false
}

// allowance returns how many more bytes of entries certainly leave the reserves intact.
func (r reading) allowance() int64 {
	n := int64(unlimited)
	for _, v := range r.volumes {
		n = min(n, (v.room(r.load)-v.worstCase(r.load))/v.weight()-r.inFlight)
	}
	return n
}

// lacking returns a volume whose reserve an entry of this size would touch even without any load.
func (r reading) lacking(bytes int64) (volume, bool) {
	return r.find(func(v volume) bool { return v.room(r.load) < v.weight()*bytes })
}

// short returns a volume whose reserve is in use, or will be after the load.
func (r reading) short() (volume, bool) {
	return r.find(func(v volume) bool { return v.expectedRoom(r.load) < 0 })
}

// unrelieved returns a volume that lacks room for an entry of this size and a margin against flapping.
func (r reading) unrelieved(bytes int64) (volume, bool) {
	return r.find(func(v volume) bool {
		return v.expectedRoom(r.load) < v.weight()*bytes+v.reserve/4 || v.free < v.weight()*bytes+v.floor()
	})
}

// blocking returns a volume whose floor a peer's entries of this size would touch after the load l.
func (r reading) blocking(bytes int64, l Load) (volume, bool) {
	return r.find(func(v volume) bool {
		floor := v.floor()
		if bytes <= smallBytes {
			floor = min(floor, smallFloorBytes)
		}
		if r.needed {
			floor = min(floor, neededFloorBytes)
		}
		return v.free-v.worstCase(l)-v.weight()*bytes < floor
	})
}

// fitsAboveFloor reports whether a client's write of this size leaves the floors intact, whatever is in flight.
func (r reading) fitsAboveFloor(bytes int64) bool {
	l := r.load
	l.Queued += r.inFlight
	_, blocked := r.blocking(bytes, l)
	return !blocked
}

// critical reports whether half of a reserve is gone, or the largest request would touch a floor.
func (r reading) critical(requestBytesMax int64) bool {
	_, found := r.find(func(v volume) bool { return v.free < max(v.reserve/2, v.floor()+v.weight()*requestBytesMax) })
	return found
}
