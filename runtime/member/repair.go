package member

import "sluice/runtime/workers/repair"

// RepairTransport connects a member to its peers while New repairs its database, and it has no Network yet.
type RepairTransport interface {
	repair.Transport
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
		Transport: cfg.RepairTransport, Role: cfg.Role(),
		Attempts: repair.Attempts, Interval: cfg.Election, CheckRoom: volumes.CheckRepair,
	}
}
