// Command sluice runs a Sluice member or one of its subcommands. See sluice --help.
package main

import "sluice/server/internal/cli"

func main() { cli.Main() }
