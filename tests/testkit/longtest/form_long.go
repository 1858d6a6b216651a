//go:build long

package longtest

const form = long
