package space

import (
	"cmp"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"sluice/stages/persist/wal"
)

// windowBytes bounds the entries that are accepted between two readings.
const windowBytes = 16 * mebibyte

// Config describes a member's directories.
type Config struct {
	DatabaseDir, LogDir string
	ReserveBytes        int64 // on each volume; 0 selects a size from the space that the member can use
	NoReserve           bool  // every write is admitted; copies still leave room for the log
	SegmentBytes        int64 // of the log
	Log                 *zap.Logger
	Disk                wal.FS // nil for the real one
}

// simulatedDisk is a wal.FS that is a volume of its own.
type simulatedDisk interface{ FreeBytes() int64 }

// Volumes measures the free space of a member. It is safe for concurrent use.
type Volumes struct {
	cfg    Config
	stat   func(dir string) (device uint64, free int64, err error)
	inodes func(dir string) (total, free uint64)

	mu       sync.Mutex // guards the fields below; held by every reading
	load     func() Load
	volumes  []volume // nil until both directories exist, and without a reserve
	ballasts []ballast
	latest   reading
	// scatteredBytes of free pages did not keep the database from growing, so they do not count as room. They are
	// those at the last alarm, and at most half of the file.
	scatteredBytes int64

	// An entry may skip the reading while accepted stays within limit. A reading writes limit and logRoom.
	accepted, limit atomic.Int64
	inFlight        atomic.Int64
	logRoom         atomic.Int64
	retentionRoom   atomic.Int64 // see roomForRetention; 0 without a reserve, because nothing is measured
	logMustYield    atomic.Bool  // see mustYield
	found           atomic.Bool  // volumes is final
}

// New returns the volumes of directories that need not exist yet.
func New(cfg Config) *Volumes {
	s := &Volumes{cfg: cfg, stat: stat, inodes: inodes, load: func() Load { return Load{} }, scatteredBytes: unlimited}
	if disk, ok := cfg.Disk.(simulatedDisk); ok {
		s.stat = func(string) (uint64, int64, error) { return 0, disk.FreeBytes(), nil }
		s.inodes = func(string) (uint64, uint64) { return 0, 0 }
	}
	s.logRoom.Store(unlimited)
	s.found.Store(cfg.NoReserve)
	return s
}

// LogRoom returns the bytes beyond the reserve on the log's volume, as of the last reading.
func (s *Volumes) LogRoom() int64 {
	if !s.found.Load() {
		s.read()
	}
	return s.logRoom.Load()
}

// Room returns the bytes of entries that fit before some volume is down to its reserve, as of the last reading.
func (s *Volumes) Room() int64 {
	r, room := s.last(), int64(unlimited)
	for _, v := range r.volumes {
		room = min(room, v.expectedRoom(r.load)/v.weight())
	}
	return room
}

// read measures the volumes. It follows the direction of the data, so that moving bytes are counted at least once.
func (s *Volumes) read() reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.volumes == nil && !s.cfg.NoReserve {
		s.discover()
	}
	accepted := s.accepted.Load()
	r := reading{inFlight: s.inFlight.Load(), load: s.load()}
	r.load.FreePages = max(r.load.FreePages-min(s.scatteredBytes, r.load.Database/2), 0)
	for i := range s.volumes {
		v := &s.volumes[i]
		s.measure(v, r.load.Database)
		if v.free < v.floor() && s.ballasts[i].held {
			s.cfg.Log.Warn("volume is almost full; deleting the ballast file", zap.String("path", s.ballasts[i].path))
			s.ballasts[i].release()
			s.measure(v, r.load.Database)
		}
		if v.log {
			s.logRoom.Store(v.free - v.reserve)
			s.retentionRoom.Store(s.roomForRetention(*v, r.load))
			s.logMustYield.Store(s.mustYield(*v, r.load))
		}
	}
	r.volumes = slices.Clone(s.volumes)
	s.limit.Store(accepted + min(r.allowance(), windowBytes))
	s.latest = r
	return r
}

// last returns the latest reading.
func (s *Volumes) last() reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest
}

// discountFreePages stops counting the present free pages as room.
func (s *Volumes) discountFreePages() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scatteredBytes = s.load().FreePages
}

// measure keeps the previous values after an error. The member's file check reports a missing directory.
//
// The default reserve follows the space that the database could use now. It stays the same while the database fills
// the volume. It shrinks when another program does, because rejecting writes early would not stop that program.
func (s *Volumes) measure(v *volume, databaseBytes int64) {
	if _, free, err := s.stat(v.dir); err == nil {
		v.free = free
	}
	if s.cfg.ReserveBytes > 0 {
		return
	}
	budget := v.free
	if v.database {
		budget += databaseBytes
	}
	v.reserve = max(min(v.reserve, reserveBytesMin), defaultReserve(budget))
}

// discover finds out whether the directories share a volume, and sizes the reserves.
func (s *Volumes) discover() {
	databaseDevice, databaseFree, databaseErr := s.stat(s.cfg.DatabaseDir)
	logDevice, logFree, logErr := s.stat(s.cfg.LogDir)
	if cmp.Or(databaseErr, logErr) != nil {
		return
	}
	s.volumes = []volume{{dir: s.cfg.DatabaseDir, database: true, free: databaseFree}}
	used := []int64{fileBytes(s.cfg.DatabaseDir), fileBytes(s.cfg.LogDir)}
	if logDevice == databaseDevice {
		s.volumes[0].log = true
		used[0] += used[1]
	} else {
		s.volumes = append(s.volumes, volume{dir: s.cfg.LogDir, log: true, free: logFree})
	}
	for i := range s.volumes {
		v := &s.volumes[i]
		v.reserve = cmp.Or(s.cfg.ReserveBytes, defaultReserve(v.free+used[i]))
		s.ballasts = append(s.ballasts, newBallast(*v))
		s.cfg.Log.Info("keeping a reserve of free space", v.fields()...)
	}
	s.found.Store(true)
}

func (v volume) fields() []zap.Field {
	return []zap.Field{
		zap.String("volume", v.name()), zap.String("path", v.dir),
		zap.Int64("free-bytes", v.free), zap.Int64("volume-reserve-bytes", v.reserve),
	}
}

// fileBytes returns the size of the files in dir, as far as they can be read.
func fileBytes(dir string) (n int64) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			n += info.Size()
		}
	}
	return n
}
