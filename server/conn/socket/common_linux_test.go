package socket

import (
	"testing"

	"sluice/tests/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }
