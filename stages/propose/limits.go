package propose

// Limits are what can be changed while the stage runs. Those without a remark are at least 1.
type Limits struct {
	GapMax           int64 // commit index minus applied index, above which requests are refused
	PriorityGapMax   int64 // the same for lease revocations
	UncommittedBytes int64 // appended but not applied, above which the client lane stays closed
	BatchCount       int   // entries of one batch
	BatchBytes       int64 // of one batch; a larger request travels alone
	FlightBytes      int64 // handed over and without an outcome, beyond which clients wait, but for one that is alone
	WaitingMax       int64 // requests that wait for a result; 0 is no limit
	WaitingBytesMax  int64 // bytes of them, the last eighth for requests of at most 4 KiB; 0 is no limit
	Shares           *Shares
}

const (
	littleBytes = 4 << 10 // of a request for which the last part of WaitingBytesMax is kept
	littlePart  = 8
)

// waitingBytes returns the limit on pending bytes that applies to a request of this size. The reserve keeps large
// requests from crowding out small ones.
func (x *Limits) waitingBytes(size int64) int64 {
	most := x.WaitingBytesMax
	if size > littleBytes {
		return most - most/littlePart
	}
	return most
}

func (c Config) limits() *Limits {
	return &Limits{
		GapMax: c.GapMax, PriorityGapMax: c.PriorityGapMax, UncommittedBytes: c.UncommittedBytes,
		BatchCount: batchCountMax, BatchBytes: batchBytesMax, FlightBytes: flightBytes,
		WaitingMax: c.WaitingMax, WaitingBytesMax: c.WaitingBytesMax,
		Shares: NewShares(c.Shares, nil),
	}
}

// Limits returns the limits that are in force. The caller leaves them as they are.
func (s *Stage) Limits() *Limits { return s.limits.Load() }

// SetLimits replaces the limits. They hold for requests that are admitted, and batches that are cut, from now on.
func (s *Stage) SetLimits(l Limits) {
	s.limits.Store(&l)
	s.wake() // a lane may be open that was closed
}
