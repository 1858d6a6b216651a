package testkit

import (
	"context"
	"encoding/json"
	"os/exec"
	"slices"

	"sluice/internal/condition"
)

// OnlyBusy runs a command line of sluice status, and reports whether it has findings that busy cores explain, and no
// others. A member rightly reports those for minutes, so a test that expects a quiet status must accept them.
func OnlyBusy(ctx context.Context, program string, args ...string) bool {
	out, _ := exec.CommandContext(ctx, program, append(slices.Clip(args), "-o=json")...).Output() // findings give 1
	type finding struct{ Kind condition.Kind }
	var status struct{ Findings []finding }
	if json.Unmarshal(out, &status) != nil {
		return false
	}
	return len(status.Findings) > 0 && !slices.ContainsFunc(status.Findings, func(f finding) bool {
		return f.Kind != condition.Slow && f.Kind != condition.Saturated
	})
}
