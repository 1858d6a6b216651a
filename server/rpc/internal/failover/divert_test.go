package failover

import (
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"sluice/server/serving"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

const put = pb.KV_Put_FullMethodName

// impaired returns the diverter of a member that serves only serializable reads until recovered is set.
func impaired(elsewhere bool) (d *Diverter, recovered *atomic.Bool) {
	recovered = new(atomic.Bool)
	return &Diverter{
		Impaired: func() bool { return !recovered.Load() }, ServedElsewhere: func() bool { return elsewhere },
		Refusal: func(_ string, serializable bool) error {
			if serializable {
				return nil
			}
			return serving.NotReady.Refusal(serving.Read)
		},
	}, recovered
}

func TestEachDivertedGoConnectionCostsOneHandshake(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		d, _ := impaired(true)
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("user-agent", "app grpc-go/1.85.0"))
		for range 3 {
			d.Divert(ctx, "a", put, nil)
		}
		wait.Advance(600 * time.Millisecond) // a long link
		if !d.Admit("b") {
			t.Error("another client was refused")
		}
		for i, want := range []bool{false, false, false, true} {
			if got := d.Admit("a"); got != want {
				t.Errorf("connection %d admitted: %t", i, got)
			}
		}
		d.Divert(ctx, "a", put, nil)
		wait.Advance(reconnectWait + time.Millisecond)
		if !d.Admit("a") {
			t.Error("a refusal has not expired")
		}
		wait.Advance(holdOff)
		d.Divert(ctx, "b", put, nil)
		if len(d.clients) != 1 {
			t.Errorf("%d clients are remembered", len(d.clients))
		}
	})
}

func TestProcessesThatLookAlikeAreAllHeldOffWhileOthersServe(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, elsewhere := range []bool{true, false} {
			d, _ := impaired(elsewhere)
			d.Divert(t.Context(), "a", put, nil)
			wait.Advance(time.Second)
			d.Admit("a") // another process takes the one certain refusal
			wait.Advance(reconnectWait)
			if admitted := d.Admit("a"); admitted == elsewhere {
				t.Errorf("others serve: %t; admitted: %t", elsewhere, admitted)
			}
			wait.Advance(holdOff)
			if !d.Admit("a") {
				t.Error("the hold-off has not expired")
			}
		}
	})
}

func TestConnectionWaitsForRecoveryUnlessOthersServe(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		d, recovered := impaired(false)
		d.Divert(t.Context(), "a", put, nil)
		if start := time.Now(); d.Admit("a") || time.Since(start) != reconnectWait {
			t.Errorf("the connection was not refused after %v", reconnectWait)
		}
		d.Divert(t.Context(), "a", put, nil)
		time.AfterFunc(time.Second, func() { recovered.Store(true) })
		if !d.Admit("a") {
			t.Error("the connection was refused although the member recovered")
		}
	})
}

func TestOnlyCallsThatWouldBeRefusedAreDiverted(t *testing.T) {
	get := func(serializable bool) *pb.RequestOp {
		r := &pb.RangeRequest{Key: []byte("k"), Serializable: serializable}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	}
	write := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k")}}}
	d, _ := impaired(false)
	for _, c := range []struct {
		method   string
		request  proto.Message
		diverted bool
	}{
		{pb.KV_Range_FullMethodName, get(false).GetRequestRange(), true},
		{pb.KV_Range_FullMethodName, get(true).GetRequestRange(), false},
		{pb.KV_Txn_FullMethodName, &pb.TxnRequest{Success: []*pb.RequestOp{get(true)}}, false},
		{pb.KV_Txn_FullMethodName, &pb.TxnRequest{Success: []*pb.RequestOp{get(true), get(false)}}, true},
		{pb.KV_Txn_FullMethodName, &pb.TxnRequest{Failure: []*pb.RequestOp{write}}, true},
	} {
		request, err := proto.Marshal(c.request)
		if reason := d.Divert(t.Context(), "a", c.method, request); err != nil || (reason != "") != c.diverted {
			t.Errorf("%v: reason %q, error %v", c.request, reason, err)
		}
	}
	clientV3 := metadata.NewIncomingContext(t.Context(), metadata.Pairs(rpctypes.MetadataClientAPIVersionKey, "3.7"))
	if reason := d.Divert(clientV3, "a", put, nil); reason != "" {
		t.Errorf("etcd's Go client was diverted: %s", reason)
	}
}
