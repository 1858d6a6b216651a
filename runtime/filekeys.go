package runtime

import (
	"context"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"sluice/internal/dbcheck"
	"sluice/stages/wire"
)

// FileKeys checks a snapshot of Sluice or etcd, or the database of a stopped member, without changing it. It then calls
// visit with each key of a range at a revision, in key order, until visit returns false. key and end are as in a range
// request. Revision 0 is the file's newest. It returns the revision that it read.
func FileKeys(
	ctx context.Context, path string, key, end []byte, revision int64, visit func(*mvccpb.KeyValue) bool,
) (int64, error) {
	return dbcheck.Keys(ctx, path, wire.RangeRequest{Key: key, RangeEnd: end, Revision: revision}, visit)
}
