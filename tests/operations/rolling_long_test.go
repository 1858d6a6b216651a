//go:build long

package operations

import (
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestMigrationFromEtcdKeepsHashesEqual(t *testing.T) {
	t.Parallel()
	_, l := replaceUnderLoad(t, need.Oracle(t).Etcd, testkit.Sluice(t))
	l.verify()
}
