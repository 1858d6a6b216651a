// Package features lists the optional features of the program. Each is one directory below this one, and only this file
// imports it. To build without a feature, delete its directory and its lines here. Its flags stay in the table of
// runtime/settings, and then have no effect.
package features

import (
	"sluice/server/daemon"
	"sluice/server/features/audit"
	"sluice/server/features/diagnosis"
	"sluice/server/features/quotas"
)

// All returns the features, in the order in which they are attached.
func All() []daemon.Feature {
	return []daemon.Feature{
		audit.Feature,
		diagnosis.Feature,
		quotas.Feature,
	}
}
