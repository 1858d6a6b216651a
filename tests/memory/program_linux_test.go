//go:build integration || long

package memory

import (
	"debug/elf"
	"slices"
	"testing"

	"sluice/tests/testkit/need"
)

// Code that can call a method by name, such as text/template, makes the linker keep all exported methods. That adds a
// tenth to an idle member's resident memory. Build with -ldflags=-dumpdep and look for ReflectMethod to find the cause.
func TestLinkerDropsUnusedMethods(t *testing.T) {
	program, err := elf.Open(need.Sluice(t))
	check(t, err)
	defer func() { check(t, program.Close()) }()
	symbols, err := program.Symbols()
	check(t, err)
	for method, want := range map[string]bool{"ExecuteC": true, "SetUsageTemplate": false} {
		name := "github.com/spf13/cobra.(*Command)." + method
		if got := slices.ContainsFunc(symbols, func(s elf.Symbol) bool { return s.Name == name }); got != want {
			t.Errorf("%s is linked: %t, want %t", name, got, want)
		}
	}
}
