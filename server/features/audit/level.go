package audit

import "sluice/runtime/settings"

const levelSetting = "audit-level"

func levelNamed(name string) Level { return map[string]Level{"writes": Writes, "all": All}[name] }

func (l *Log) level() Level { return Level(l.threshold.Load()) }

// bindLevel makes the level tunable. l is nil if the member has no audit log.
func bindLevel(l *Log, current string) settings.Setting {
	s := settings.BindText(levelSetting, func() string { return current }, func(name string) (func(), error) {
		return func() {
			if l != nil && name != current {
				l.changeLevel(current, name)
			}
			current = name
		}, nil
	})
	if l == nil {
		return s.Noted(func() string { return "this member has no --audit-log" })
	}
	return s
}

// changeLevel writes a line of its own, because the end of a temporary change has no request that would be audited.
func (l *Log) changeLevel(from, to string) {
	c := new(Call)
	c.via, c.method, c.result = "automatic", "SetAuditLevel", "OK"
	c.note("from", from)
	c.note("to", to)
	l.write(c)
	l.threshold.Store(uint32(levelNamed(to)))
}
