package archive

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"sluice/internal/datadir"
	"sluice/runtime/backup/archive/format"
	"sluice/runtime/workers/announce"
)

// stateFile is beside historyFile, which release 0.3.0 expects to hold nothing but a name.
const stateFile = datadir.ArchiveState

// saved is the state that lasts across restarts.
type saved struct {
	History string `json:"history"`
	// Directory identifies the snapshot directory. It differs in a copy, which must not write to the original's history.
	Directory string         `json:"directory"`
	Keys      string         `json:"keys"`
	Encrypted bool           `json:"encrypted"`
	Used      bool           `json:"used"`
	Wanted    uint64         `json:"wanted"`
	Ages      announce.Ages  `json:"ages"`
	Keeps     announce.Keeps `json:"keeps"`
	// Location is the last URL whose directory this member has prepared, or had no need to.
	Location string `json:"location"`
}

// load restores the core's state. A missing or damaged file at worst starts a new history and delays pruning.
func (s *Stage) load(log Log) {
	c, directory := &s.core, directoryID(s.cfg.SnapDir)
	text, _, _ := datadir.Read(s.cfg.SnapDir, historyFile)
	if name := strings.TrimSpace(string(text)); s.owns(name) {
		c.history = name
	}
	if found, err := datadir.ReadJSON(s.cfg.SnapDir, stateFile, &s.saved); !found || err != nil {
		s.saved = saved{Directory: directory, Used: c.history != ""}
	}
	if c.history != "" && !sameDirectory(s.saved.Directory, directory) {
		s.env.Log.Warn("the data directory is a copy; not using its history of the archive unless a peer does",
			zap.String("history", c.history))
		c.history = ""
	}
	c.used, c.keeps, s.location = s.saved.Used, s.saved.Keeps, cmp.Or(s.saved.Location, s.cfg.Location)
	c.encrypted = c.keys != format.Plain || s.saved.Encrypted && !c.mayBePlain
	if c.history != "" && c.history == s.saved.History {
		c.wanted, c.ages = s.saved.Wanted, ages(s.saved.Ages)
		if n := len(c.ages.Bases); n > 0 {
			c.baseIndex = c.ages.Bases[n-1].Index
		}
		if s.saved.Keys != c.keys { // any segment so far may need the old keys
			c.wanted = max(log.Applied, log.Index+uint64(len(log.Entries))) + 1
		}
	}
}

// save writes the core's state if it has changed. The running time alone is written only now and then.
func (s *Stage) save() {
	c, old := &s.core, s.saved
	if c.history == old.History && c.keys == old.Keys && c.encrypted == old.Encrypted && c.used == old.Used &&
		c.wanted == old.Wanted && slices.Equal(c.ages.Bases, old.Ages.Bases) &&
		maps.Equal(c.keeps, old.Keeps) && s.location == old.Location &&
		c.ages.Running-old.Ages.Running <= min(c.retention()/agesMax, 10*time.Minute) {
		return
	}
	s.logRetention(old.Keeps)
	s.saved = saved{
		History: c.history, Directory: directoryID(s.cfg.SnapDir), Keys: c.keys, Encrypted: c.encrypted, Used: c.used,
		Wanted: c.wanted, Ages: announce.Ages(c.ages), Keeps: c.keeps, Location: s.location,
	}
	write := func(file string, data []byte) error { return datadir.Write(s.cfg.SnapDir, file, append(data, '\n')) }
	data, err := json.Marshal(s.saved)
	if err == nil && c.history != old.History { // first, or a crash would make a copy look like the original
		if err = write(historyFile, []byte(c.history)); c.history != "" {
			s.env.Log.Info("the archive has a new history", zap.String("history", c.history))
		}
	}
	if err == nil {
		err = write(stateFile, data)
	}
	if err != nil {
		s.env.Log.Warn("cannot record the archive's state; a restart may begin another history", zap.Error(err))
	}
}

// logRetention reports a change of the longest retention. old is what the members had before.
func (s *Stage) logRetention(old announce.Keeps) {
	if len(old) == 0 {
		return
	}
	before, now := longest(old), longest(s.core.keeps)
	fields := []zap.Field{
		zap.Duration("retention", now), zap.Duration("before", before), zap.Duration("archive-keep", s.core.keep),
	}
	if longer(before, now) != now {
		s.env.Log.Warn("the archive's retention has become shorter; older chains will be deleted", fields...)
	} else if before != now {
		s.env.Log.Info("the archive's retention has become longer", fields...)
	}
}

// sameDirectory compares results of directoryID, whose creation time is missing if the kernel does not tell it.
func sameDirectory(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

func inodeOf(path string) string {
	var st syscall.Stat_t
	if syscall.Stat(path, &st) != nil {
		return ""
	}
	return fmt.Sprintf("%d/", st.Ino)
}
