package fence

import (
	"slices"

	"go.uber.org/zap"

	"sluice/internal/changed"
	"sluice/internal/condition"
)

// unidentifiedDetail is the detail of the fence for a mismatch with the stored sum.
const unidentifiedDetail = "the data does not match its stored sum of checksums"

// Summed implements changed.Auditor. A mismatch is listed like a changed value, so it stops backups and survives
// restarts. No sum is stored while it is listed, so a matching one belongs to a database that has replaced this one.
func (g *Guard) Summed(stored, found uint32) {
	if stored == found {
		g.forgetUnidentified("the database has been replaced")
		return
	}
	v := changed.Value{Written: stored, Found: found}
	g.mu.Lock()
	if known := g.Known(); !slices.ContainsFunc(known, changed.Value.Unidentified) {
		g.log(v)
		g.set(append([]changed.Value{v}, known...))
	}
	g.mu.Unlock()
	g.FenceUnidentified()
}

// FenceUnidentified fences a member that has an unidentified changed value. Any read may return that value, so the
// member does not wait until another voter is known to be sound. The fence is a precaution: a scrub pass lifts or
// confirms it. That of a sole voter ends here, once the operator has accepted the data.
//
// It must be called once the membership is known, and before the member serves.
func (g *Guard) FenceUnidentified() {
	others, ok := g.cfg.Voters()
	marker, fenced := g.fence.Marker()
	switch listed := slices.ContainsFunc(g.Known(), changed.Value.Unidentified); {
	case !ok:
	case listed && !fenced:
		g.fence.Raise(Disputed, unidentifiedDetail)
	case !listed && fenced && len(others) == 0 && marker.Detail == unidentifiedDetail:
		if err := g.fence.Lift("the data has been accepted"); err != nil {
			g.fence.env.Log.Error("cannot lift the fence; a scrub pass will try again", zap.Error(err))
		}
	}
}

// Unconfirmable reports whether the member has an unidentified changed value, and no other voter to compare with.
func (g *Guard) Unconfirmable() bool {
	others, _ := g.cfg.Voters()
	return len(others) == 0 && slices.ContainsFunc(g.Known(), changed.Value.Unidentified)
}

// Confirmed reports that a scrub pass of the fenced member has agreed with a majority. It returns an error if
// the fence must stay, because the pass of a sole voter proves nothing.
func (g *Guard) Confirmed() error {
	if g.Unconfirmable() {
		return changed.ErrSum
	}
	g.forgetUnidentified("a scrub pass has agreed with a majority")
	return nil
}

func (g *Guard) forgetUnidentified(reason string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if known := g.Known(); slices.ContainsFunc(known, changed.Value.Unidentified) {
		g.fence.env.Log.Info("the mismatch with the stored sum of checksums is resolved", zap.String("reason", reason))
		g.set(slices.DeleteFunc(slices.Clone(known), changed.Value.Unidentified))
	}
}

func (g *Guard) logUnidentified() {
	g.fence.env.Log.Error(unidentifiedDetail, zap.String("remedy",
		"a member with peers compares its data with theirs; "+
			"otherwise restore a backup, or stop the member and delete "+g.path()+" to accept its data as it is"))
}

func unidentifiedCondition() condition.Condition {
	return condition.ChangedValue.Bad("{member} has a key, value, user, role or lease that changed on its disk, and " +
		"cannot tell which. If it has peers and stays fenced, repair or replace it. If it is the only voter, " +
		"restore a backup, or stop it and delete member/snap/" + fileName + " to accept the data.")
}
