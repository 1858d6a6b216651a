package h2_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	"sluice/server/h2"
)

// The handlers of the slow clients' writes never return, as if they waited for memory for their responses.
func TestBlockedWritesLeaveRoomForOtherConnections(t *testing.T) {
	const slots = 64
	for _, size := range []int{100, largeBytes} {
		for _, connections := range []int{1, 2} {
			t.Run(fmt.Sprint(size, " bytes on ", connections), func(t *testing.T) {
				budget := newBudgetWith(time.Hour, &h2.WriteLimit{
					IsWrite:  func(string, []byte) bool { return true },
					BytesMax: slots * int64(4*size+25<<10),
					Queued:   func(ctx context.Context) context.Context { return ctx },
				})
				budget.limit.Store(1 << 30)
				s := native(t, budget.option, func(c *h2.Config) {
					c.Unary = func(ctx context.Context, m any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
						if info.FullMethod == "/test.World/Echo" {
							<-ctx.Done()
						}
						return next(ctx, m)
					}
				})
				for range connections {
					slow := newUploader(t, s)
					for range slots + 5 {
						slow.put(size)
					}
					slow.must(slow.WritePing(false, [8]byte{}))
					slow.awaitWindow(^uint32(0)) // no stream has this ID, so it waits for the ping
				}
				if _, err := call(t, s.dial(t), "Settled", &bytesValue{Value: make([]byte, size-3)}); err != nil {
					t.Error(err)
				}
			})
		}
	}
}
