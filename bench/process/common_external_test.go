package process_test

import (
	"os"
	"testing"

	"sluice/bench/programs"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.CleanUp()
	os.Exit(code)
}
