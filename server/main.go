// Command server runs a Sluice member. It is the same program as sluice/server/cmd/sluice.
package main

import (
	"sluice/bench/command"
	"sluice/server/cli"
)

func main() {
	cli.Main(
		cli.Tool("local", command.LocalSummary, command.Local),
		cli.Tool("bench", command.BenchSummary, command.Bench),
	)
}
