// Command sluice runs a Sluice member or one of its subcommands. See sluice --help.
package main

import (
	"sluice/bench/command"
	"sluice/server/cli"
)

//go:generate go test -run TestCommandReferenceIsCurrent -rewrite

var extra = []cli.Command{
	cli.Tool("local", command.LocalSummary, command.Local),
	cli.Tool("bench", command.BenchSummary, command.Bench),
}

func main() { cli.Main(extra...) }
