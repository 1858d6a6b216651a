package peer

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"go.uber.org/zap"

	"sluice/internal/sockets"
	"sluice/stages/replicate/peer/dial"
	"sluice/tracing/metrics"
)

// Config of a Transport. Fields in parentheses have that default.
type Config struct {
	Local, Cluster uint64   // ids of this member and of the cluster, not 0
	URLs           []string // the peer URLs that this member advertises

	// Expels reports whether the members of another cluster are told that they were removed, which makes etcd stop.
	// It may be nil.
	Expels func(cluster uint64) bool

	// Lineage, if set, refuses the members of another cluster with the same ID.
	Lineage Lineage

	// Connected is called when a peer has accepted a stream, which shows that its URL leads to it now. Connections that
	// were opened earlier may lead to another member. It may be nil, and must not block.
	Connected func()

	// Version is the etcd version that this member reports, as "3.7.3"; MinClusterVersion ("3.0.0") the oldest
	// it works with.
	Version, MinClusterVersion string
	// Sluice ("1") is this daemon's own version: its presence tells Sluice members apart from etcd's.
	Sluice string

	ElectionTimeout time.Duration // (1s) of the cluster; part of the dial timeout and of the rate of Gone
	TLS             *tls.Config   // for https and unixs URLs of others; nil: they cannot be reached
	LocalAddr       net.Addr      // source address of connections; nil: the system's choice

	TLSSource dial.TLSSource  // if set, replaces TLS
	Sockets   dial.Sockets    // optional
	Network   sockets.Network // nil is the system's

	// ReadTimeout (5s) and WriteTimeout (5s) limit each read and write on a stream.
	ReadTimeout, WriteTimeout time.Duration

	Inbox     Inbox
	Images    Images    // nil: snapshots cannot be sent
	Databases Databases // nil: snapshots cannot be received
	Logger    *zap.Logger
	Metrics   *metrics.PeerMetrics

	// ControlBatches (256) and ControlBytesMax (80 MiB) limit what waits for one peer in the lane of all that is
	// not MsgApp, LogBatches (256) and LogBytesMax (64 MiB) in that of MsgApp. A batch is what one Send brought.
	ControlBatches, LogBatches   int
	ControlBytesMax, LogBytesMax int64

	// SnapshotKeep (5m) is how long a snapshot is kept for the rest of a broken transfer, at both ends, since the
	// last of its bytes arrived. 0 is the default, below 0 does not resume.
	SnapshotKeep time.Duration
}

const (
	opTimeout = 5 * time.Second // default of ReadTimeout and WriteTimeout, as in etcd
	// linkBeat is the interval between link heartbeats on a stream. It does not grow with ReadTimeout, because the
	// peer that reads them may use the default.
	linkBeat = 1600 * time.Millisecond // under a third of opTimeout
	// dialEvery is the time from one attempt to connect a stream to the next, dialSoon that of the second one
	// after a loss: the first comes at once, and may meet a process that is still dying.
	dialEvery   = 100 * time.Millisecond
	dialSoon    = 20 * time.Millisecond
	probeEvery  = 4 * time.Second
	drainMax    = time.Second // what Close leaves for the sending of what is queued
	writeMax    = 1 << 20     // bytes after which a drain is cut into several writes
	bufferBytes = 32 << 10    // of a stream's reader
	batchMax    = 512         // received messages handed to the inbox together
	joinedMax   = 4096        // messages in the last batch of a full lane
	joinedBytes = 4 << 20
	remotesMax  = 64 // members that this one has heard of by their requests only
)

var errConfig = errors.New("peer: invalid configuration")

func (c Config) withDefaults() Config {
	orText := func(p *string, v string) {
		if *p == "" {
			*p = v
		}
	}
	orText(&c.MinClusterVersion, "3.0.0")
	orText(&c.Sluice, "1")
	if c.ElectionTimeout == 0 {
		c.ElectionTimeout = time.Second
	}
	c.ReadTimeout, c.WriteTimeout = cmp.Or(c.ReadTimeout, opTimeout), cmp.Or(c.WriteTimeout, opTimeout)
	if c.SnapshotKeep == 0 {
		c.SnapshotKeep = 5 * time.Minute
	}
	if c.ControlBatches == 0 {
		c.ControlBatches = 256
	}
	if c.LogBatches == 0 {
		c.LogBatches = 256
	}
	if c.ControlBytesMax == 0 {
		c.ControlBytesMax = 80 << 20 // above the 64 MiB of proposals that a follower may have in flight
	}
	if c.LogBytesMax == 0 {
		c.LogBytesMax = 64 << 20
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.Metrics == nil {
		c.Metrics = metrics.NewPeerMetrics()
	}
	return c
}
