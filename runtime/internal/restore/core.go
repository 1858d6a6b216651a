package restore

import (
	"fmt"

	"sluice/stages/apply/members"
)

// revisionMax is the highest revision that a bump may reach. It leaves half of the range for later writes.
const revisionMax = 1 << 62

// bump returns the restored cluster's revision.
func bump(revision int64, by uint64) (int64, error) {
	if by > uint64(max(revisionMax-revision, 0)) {
		return 0, fmt.Errorf("--bump-revision %d would raise revision %d above %d", by, revision, int64(revisionMax))
	}
	return revision + int64(by), nil
}

// checkNewIdentity refuses member IDs of the backup's cluster. They result from reusing its token, so an empty member
// would get the old cluster's ID too. Surviving members could then connect to it, and go on with the old data.
func checkNewIdentity(restored []members.Member, old *members.Table) error {
	for _, m := range restored {
		if _, present := old.Get(m.ID); present || old.Removed(m.ID) {
			return fmt.Errorf("the backup's cluster already used this --initial-cluster-token (member %q would get "+
				"its old ID %x), so its surviving members could reconnect: choose a new token", m.Name, m.ID)
		}
	}
	return nil
}
