// Command sluice runs a Sluice member or one of its subcommands. See sluice --help.
package main

import (
	"sluice/bench/command"
	"sluice/server/cli"
	"sluice/server/daemon"
)

//go:generate go test -run TestCommandReferenceIsCurrent -rewrite

var extra = []daemon.Command{command.Local, command.Bench}

func main() { cli.Main(extra...) }
