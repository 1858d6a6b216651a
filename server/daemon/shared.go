package daemon

import (
	"hash/crc32"
	"strconv"
	"strings"

	"sluice/runtime/settings"
	"sluice/server/report"
)

// sharedSettings returns a checksum of each setting that must be the same on all members, unless it has no effect
// here. The values stay private, because rules name keys.
func (d *Daemon) sharedSettings() (list []report.SharedSetting) {
	for s := range settings.All() {
		if s.Shared && !s.Secret && d.hasEffect(s) {
			list = append(list, report.SharedSetting{Name: s.Name, Checksum: crc32.ChecksumIEEE([]byte(d.canonical(s)))})
		}
	}
	return list
}

func (d *Daemon) hasEffect(s settings.Spec) bool {
	if _, isSetting := settings.Lookup(s.Requires); !isSetting {
		return true
	}
	required := d.cfg.Text(s.Requires)
	return required != "" && required != "false"
}

// canonical returns one spelling for all values that mean the same. Members of different versions compare its
// checksum, so it must not change.
func (d *Daemon) canonical(s settings.Spec) string {
	value, _ := d.cfg.Effective(s.Name)
	if current, tunable := d.settings.Get(s.Name); tunable {
		value = current
	}
	switch {
	case s.Name == "archive-url":
		value = strings.TrimRight(value, "/")
	case s.Name == "auto-compaction-retention":
		retention := max(d.cfg.AutoCompactionRetention, 0)
		if value != d.cfg.AutoCompactionRetentionText {
			retention, _ = d.cfg.ParseRetention(value) // the registry has checked it
		}
		value = strconv.FormatInt(int64(retention), 10)
	case s.Name == "quota-backend-bytes" && strings.HasPrefix(value, "-"):
		value = ""
	}
	return value
}
