package main

import (
	"os"

	"sluice/bench/internal/developer"
)

func main() { os.Exit(developer.Main(os.Args[1:])) }
