package config

import "time"

// ElectionTicks is how many heartbeat intervals make an election timeout.
func (c *Config) ElectionTicks() int { return int(c.Election / c.Heartbeat) }

// LeaseTTLMin is the smallest TTL that a lease is given, in seconds: one and a half election timeouts,
// rounded up.
func (c *Config) LeaseTTLMin() int64 {
	return int64((3*c.Election/2 + time.Second - 1) / time.Second)
}
