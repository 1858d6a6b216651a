package deterministic

import (
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

// requireReadableLogs fails the run if a leader cannot read back an entry that it has kept for a follower. It would
// send a snapshot instead, so no other check notices. Only a volume that is short of space may cause that.
func (s *simulation) requireReadableLogs() {
	warnings, _ := observer.New(zap.WarnLevel)
	s.base.Logger = zap.New(warnings, zap.Hooks(func(e zapcore.Entry) error {
		if strings.Contains(e.Message, "cannot be read from the log") {
			s.fail("%s", e.Message)
		}
		return nil
	}))
}
