package restorable

import (
	"fmt"

	"sluice/runtime/backup/archive/saved"
)

// GrantRead is the advice for a member that is denied a saved state.
const GrantRead = "Give this member read permission, which on S3 is s3:GetObject"

// PassedOver returns the sentences of a notice about the saved states that a start at revision has left out, or "".
// err is that of the listing.
func PassedOver(revision int64, states []saved.State, err error) string {
	latest, doubt := saved.Latest(states)
	switch {
	case latest.Revision > revision:
		text := fmt.Sprintf(" It passed over %s.", latest)
		if doubt != nil {
			text += fmt.Sprintf(" That may not be the newest state, because %v.", doubt)
		}
		return text + fmt.Sprintf(" To go back to revision %d, which loses the writes since this start, restore the "+
			"cluster with %s. %s.", latest.Revision, latest.Settings(), saved.Unpin)
	case err != nil:
		return fmt.Sprintf(" There may be a newer state: %v.", err)
	}
	return ""
}
