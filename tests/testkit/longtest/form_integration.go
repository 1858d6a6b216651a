//go:build integration && !long

package longtest

const form = integration
