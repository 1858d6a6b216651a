package config

import (
	"path/filepath"

	"sluice/runtime/settings"
)

// standIn changes the defaults for a program that was started under the name etcd. Installers of etcd expect only
// plain files in its data directory. Some change the owner of each before a start, and fail on a dangling link.
func (c *Config) standIn(program string) {
	const link = "admin-socket-link"
	if filepath.Base(program) == "etcd" && !c.given(link) {
		c.field(settings.MustLookup(link)).SetBool(false)
	}
}
