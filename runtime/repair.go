package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"

	"sluice/runtime/internal/recovery"
	"sluice/runtime/internal/recovery/repair"
)

// ErrRestart is the failure of a member with AutoRepair that has stopped so that the next New can repair its database.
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
	cfg.TrailBytes = 1 // this Member only describes the directory
	m := unopenedMember(cfg)
	return repair.Config{
		Storage: m.bootstrapConfig(), Enabled: cfg.repairsItself(),
		Transport: cfg.RepairTransport, Role: recovery.Options(cfg.Recovery).Role(),
		Attempts: repair.Attempts, Interval: cfg.Election, CheckRoom: m.volumes.CheckRepair,
	}
}

// openRepaired is openAndBuild, after a repair if the database needs one.
func openRepaired(ctx context.Context, cfg Config) (m *Member, err error) {
	directory := repairConfig(cfg)
	if err := directory.Storage.CheckCompatible(ctx); err != nil {
		return nil, err
	}
	outcome, err := repair.Open(ctx, directory, func() (err error) {
		m, err = openAndBuild(ctx, cfg)
		return err
	})
	switch {
	case errors.Is(err, repair.ErrRemoved):
		return nil, fmt.Errorf("%w: %w", err, ErrRemoved)
	case err != nil:
		return nil, err
	}
	m.recovery.Opened(outcome)
	return m, nil
}
