package doctor

import (
	"context"

	"sluice/runtime/start/bootstrap"
)

const tooOld verdict = "Sluice does not start from this directory, and leaves it as it is."

// checkCompatible replaces report if a start refuses the directory because an old etcd wrote it.
func checkCompatible(ctx context.Context, c bootstrap.Config, report Report) (Report, error) {
	dir, err := c.ReadForeign(ctx)
	if dir == nil {
		return report, err
	}
	refusal := dir.Verdict()
	if refusal == nil {
		return report, nil
	}
	refused := Report{
		identity: report.identity, verdict: tooOld, warning: list("Reason:", []string{refusal.Reason}),
		footer: `See "From etcd 3.4 and 3.5" in docs/migrating.md.`,
	}
	for _, o := range refusal.Options {
		refused.options = append(refused.options, option{text: o.Text, commands: o.Commands})
	}
	return refused, nil
}
