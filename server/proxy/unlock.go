package proxy

import (
	"context"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/internal/clientapi"
	"sluice/server/conn/clientconn"
	"sluice/server/rpc/lockpb"
)

// unlock forwards an Unlock call.
//
// The proxy may pause after its last look at the client, and the request would then release that client's next hold.
// It therefore carries a revision from before that look, and the member spares a key that is newer.
func (p *proxy) unlock(ctx context.Context, r *lockpb.UnlockRequest) (*lockpb.UnlockResponse, error) {
	if len(r.Key) > 0 { // the member refuses an empty key
		r.Key = p.keys.add(r.Key)
	}
	// A user who may not read the key gets no such protection. The call itself reports any other failure.
	if read, err := pb.NewKVClient(p.conn).Range(ctx, &pb.RangeRequest{Key: r.Key, CountOnly: true}); err == nil {
		revision := strconv.FormatInt(read.Header.GetRevision(), 10)
		ctx = metadata.AppendToOutgoingContext(ctx, clientapi.UnlockAsOfKey, revision)
	}
	if err := clientconn.CatchUp(ctx); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	return lockpb.NewLockClient(p.connFor(lockpb.Lock_Unlock_FullMethodName)).Unlock(ctx, r)
}
