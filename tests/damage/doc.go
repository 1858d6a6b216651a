// Package damage holds the tests that damage a data directory and start the real daemon on it.
//
// Two outcomes are allowed: the member serves all acknowledged data, or it exits with status 1 and one log line that
// names the file. The sweeps count the cases that the file formats cannot reveal. They run a sample by default:
//
//	go test -tags long ./tests/damage -v -full
//
// runs every case.
package damage
