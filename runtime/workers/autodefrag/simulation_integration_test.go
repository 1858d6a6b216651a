//go:build integration || long

package autodefrag

import (
	"testing"
)

func TestSimulatedClustersTakeTurnsAndRecover(t *testing.T) {
	for seed := range uint64(100) {
		if err := newSimulation(seed).story(); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}
