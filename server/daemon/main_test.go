package daemon_test

import (
	"testing"

	"sluice/server/daemon"
	"sluice/server/features"
)

func TestMain(m *testing.M) {
	daemon.AllFeatures = features.All()
	m.Run()
}
