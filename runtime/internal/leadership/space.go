package leadership

import (
	"context"

	"go.uber.org/zap"

	"sluice/runtime/internal/remote"
)

// HandOverForSpace makes one attempt to transfer leadership to a caught-up successor that has room. It reports whether
// this member led and found one.
func (c *Controller) HandOverForSpace(ctx context.Context, hasRoom func(id uint64) bool) (attempted bool) {
	term := c.cfg.Raft.LeaderTerm()
	if term == 0 {
		return false
	}
	for _, target := range c.caughtUp() {
		if !hasRoom(target) {
			continue
		}
		log := c.env.Log.With(zap.String("local-member-id", remote.Hex(c.env.ID)),
			zap.String("transferee-member-id", remote.Hex(target)))
		log.Warn("transferring leadership because this member's volume is nearly full")
		if err := c.transferOnce(ctx, term, target); err != nil && ctx.Err() == nil {
			log.Warn("leadership transfer failed", zap.Error(err))
		}
		return true
	}
	return false
}
