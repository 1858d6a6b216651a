package testkit_test

import (
	"flag"
	"testing"

	"sluice/tests/testkit"
)

// TestMain runs this package as if the command line had both flags.
func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.CommandLine.Parse([]string{"-tiny", "-transport=grpc-go"}); err != nil {
		panic(err)
	}
	testkit.Main(m)
}
