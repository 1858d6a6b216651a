// Command server runs a Sluice member. It is the same program as sluice/server/cmd/sluice.
package main

import (
	"sluice/bench/command"
	"sluice/server/cli"
)

func main() { cli.Main(command.Local, command.Bench) }
