package announce

import (
	"context"
	"errors"

	"sluice/stages/replicate/peer"
)

// Probe requests the status of the member id with fetch. If that fails, unsupported reports whether the member is
// known to have no status, like etcd and the first release.
//
// A refusal counts only from a member that is connected before and after it, because an emptied member refuses too.
func Probe(
	ctx context.Context, id uint64, fetch func(context.Context, uint64) (Status, error), connected func(uint64) bool,
) (status Status, unsupported bool, err error) {
	wasConnected := connected(id)
	status, err = fetch(ctx, id)
	refused := errors.Is(err, peer.ErrNotSluice) || errors.Is(err, peer.ErrNoHandler)
	return status, refused && wasConnected && connected(id), err
}
