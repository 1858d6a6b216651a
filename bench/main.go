package main

import (
	"os"

	"sluice/bench/benchmarks"
)

func main() { os.Exit(developer.Main(os.Args[1:])) }
