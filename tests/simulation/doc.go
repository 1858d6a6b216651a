// Package simulation runs whole clusters in virtual time.
package simulation
