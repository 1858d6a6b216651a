package runtime

import (
	"context"

	"sluice/runtime/offline/restore"
)

// RestoreConfig describes a backup and the member to create from it.
type RestoreConfig = restore.Config

// RestoreResult describes a restored member.
type RestoreResult = restore.Result

// Restore creates a member's data directory from a backup or a file of etcdctl snapshot save. It refuses a damaged file
// and a directory that holds data. If it fails or ctx ends, it removes what it has created.
func Restore(ctx context.Context, cfg RestoreConfig) (RestoreResult, error) {
	return restore.Run(ctx, cfg, SystemResolver{})
}
