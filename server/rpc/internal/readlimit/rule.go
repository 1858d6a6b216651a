package readlimit

import (
	"context"
	"math"
	"time"

	"golang.org/x/time/rate"

	"sluice/stages/propose"
)

// classTimes are the most that a read of each class takes at its rule's rate. The last class has no limit.
var classTimes = [...]time.Duration{20 * time.Millisecond, 250 * time.Millisecond}

// class limits the reads of similar size. Its bucket is also charged for all smaller reads.
type class struct {
	bucket *rate.Limiter
	// head is held by the one read that has a reservation. The others can give up without having used any of the rate.
	head chan struct{}
}

// rule is a share that limits reads. Its classes are in ascending order of size.
type rule struct {
	propose.Share
	classes [len(classTimes) + 1]class
}

func newRule(s propose.Share) *rule {
	r := &rule{Share: s}
	for i := range r.classes {
		r.classes[i] = class{
			bucket: rate.NewLimiter(rate.Limit(s.ReadBytesPerSecond), tokens(s.ReadBytesPerSecond)),
			head:   make(chan struct{}, 1),
		}
	}
	return r
}

func tokens(bytes int64) int { return int(min(bytes, math.MaxInt32)) }

// classesFor returns the class of a read, and those of all larger reads.
func (r *rule) classesFor(bytes int64) (own class, larger []class) {
	i := 0
	for i < len(classTimes) && float64(bytes) > classTimes[i].Seconds()*float64(r.ReadBytesPerSecond) {
		i++
	}
	return r.classes[i], r.classes[i+1:]
}

// reserve takes a read's tokens. It returns nil, and takes none, if the read could not pass a margin before its
// deadline. The caller holds head.
func (c class) reserve(ctx context.Context, bytes int64, margin time.Duration) *rate.Reservation {
	now, n := time.Now(), tokens(bytes)
	seconds := (float64(n) - c.bucket.TokensAt(now)) / float64(c.bucket.Limit())
	if deadline, ok := ctx.Deadline(); ok && seconds > 0 && seconds > (deadline.Sub(now)-margin).Seconds() {
		return nil
	}
	if burst := c.bucket.Burst(); n > burst { // the bucket would refuse such a read, however long it waits
		c.bucket.SetBurstAt(now, n)
		defer c.bucket.SetBurstAt(now, burst)
	}
	return c.bucket.ReserveN(now, n)
}
