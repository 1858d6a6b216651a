// Package hide keeps key names out of the responses to callers who may not see them.
package hide

import (
	"context"
	"slices"
	"strings"

	"sluice/runtime/settings"
)

type switchKey struct{}

// With returns a context in which key names are hidden whenever *on is true.
func With(ctx context.Context, on *bool) context.Context {
	return context.WithValue(ctx, switchKey{}, on)
}

// Keys reports whether the response to a request must not name keys.
func Keys(ctx context.Context) bool {
	on, ok := ctx.Value(switchKey{}).(*bool)
	return ok && *on
}

const hidden = "(hidden)"

// Settings removes key names from values, if the request must not see them.
func Settings(ctx context.Context, values []settings.Value) []settings.Value {
	i := slices.IndexFunc(values, func(v settings.Value) bool { return v.Name == settings.Rules })
	if i < 0 || !Keys(ctx) {
		return values
	}
	v := &values[i]
	texts := []*string{&v.Value, &v.Start, &v.Warning, &v.Then}
	if v.Restart != nil {
		v.Restart = new(*v.Restart)
		texts = append(texts, &v.Restart.Value, &v.Restart.Configured)
	}
	for _, text := range texts {
		if *text != "" {
			*text = hidden
		}
	}
	return values
}

// Args removes key names, user names and the cluster's token from a command line, which anyone may read.
func Args(args []string) []string {
	shown := slices.Clone(args)
	for i, arg := range args {
		for _, name := range []string{settings.Rules, "initial-cluster-token"} {
			if before, _, found := strings.Cut(arg, name+"="); found { // also within --tune
				shown[i] = before + name + "=" + hidden
			} else if i > 0 && strings.HasSuffix(args[i-1], "-"+name) {
				shown[i] = hidden
			}
		}
	}
	return shown
}
