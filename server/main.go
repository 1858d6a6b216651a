// Command server runs a Sluice member. It is the same program as sluice/server/cmd/sluice.
package main

import "sluice/server/internal/cli"

func main() { cli.Main() }
