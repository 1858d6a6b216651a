package main

import (
	"os"

	"sluice/bench/benchmarks"
)

func main() { os.Exit(benchmarks.Main(os.Args[1:])) }
