package runtime

import (
	"context"
	"io"

	"sluice/runtime/workers"
	"sluice/runtime/workers/repair"
)

// ErrRestart is the failure of a member with AutoRepair that has stopped so that the next New can repair its database.
// A member with Auto also stops with it if its cluster has lost its first state before passing it on.
var ErrRestart = repair.ErrRestart

// RepairTransport connects a member to its peers while New repairs its database, and it has no Network yet.
type RepairTransport interface {
	// Request sends a request for one of NetworkConfig's Answers or Streams to the peer at url, and returns the body
	// of a successful response. The caller closes it.
	Request(ctx context.Context, cluster, member uint64, url, name string, body []byte) (io.ReadCloser, error)
	// Serve responds to the named peer calls until the member's Network takes over.
	Serve(cluster uint64, calls map[string]func(request []byte) ([]byte, error))
	// PeersVerified reports whether every incoming peer connection must present a verified certificate.
	PeersVerified() bool
}

// repairsItself is false with ForceNewCluster: a restart would remove the members that were added since the start.
func (c *Config) repairsItself() bool {
	return c.AutoRepair && c.RepairTransport != nil && !c.ForceNewCluster
}

// repairConfig describes the repair of a member that is not open yet.
func repairConfig(cfg Config) repair.Config {
	cfg = cfg.withDefaults()
	volumes := cfg.newVolumes()
	return repair.Config{
		Storage: cfg.storageConfig(volumes), Enabled: cfg.repairsItself(),
		Transport: cfg.RepairTransport, Role: workers.Options(cfg.Recovery).Role(),
		Attempts: repair.Attempts, Interval: cfg.Election, CheckRoom: volumes.CheckRepair,
	}
}
