//go:build integration || long

package audit

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/stages/wire"
)

func TestEachLevelIncludesTheLowerOnesAndEveryDenial(t *testing.T) {
	get := &wire.RangeRequest{Key: []byte("k")}
	nested := &wire.TxnRequest{Failure: []wire.RequestOp{{Put: &wire.PutRequest{Key: []byte("k")}}}}
	for _, row := range []struct {
		method  string
		request any
		err     error
		lowest  Level
	}{
		{"/new.Service/Method", nil, nil, Admin},
		{pb.KV_Range_FullMethodName, hot{get}, rpctypes.ErrGRPCPermissionDenied, Admin},
		{pb.KV_Range_FullMethodName, hot{get}, rpctypes.ErrGRPCInvalidAuthToken, Admin},
		{pb.KV_Range_FullMethodName, hot{get}, rpctypes.ErrGRPCCompacted, All},
		{pb.KV_Txn_FullMethodName, hot{&wire.TxnRequest{Success: []wire.RequestOp{{Range: get}}}}, nil, All},
		{pb.KV_Txn_FullMethodName, hot{&wire.TxnRequest{Success: []wire.RequestOp{{Txn: nested}}}}, nil, Writes},
		{pb.Maintenance_Alarm_FullMethodName, &pb.AlarmRequest{}, nil, All},
		{pb.Maintenance_Alarm_FullMethodName, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE}, nil, Admin},
	} {
		for level := Admin; level <= All; level++ {
			got := logged(t, level, func(l *Log) { call(l, row.method, row.request, row.err) })
			if (got != "") != (level >= row.lowest) {
				t.Errorf("%+v at level %d: %q", row, level, got)
			}
		}
	}
}
