package config

import (
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"
)

// complaint is a warning about a flag, variable or key.
type complaint struct{ source, reason string }

func (o *Outcome) complaints() (list []complaint) {
	for _, n := range o.Notices {
		if n.Level == zap.WarnLevel && len(n.Fields) == 2 && n.Fields[1].Key == "reason" {
			list = append(list, complaint{n.Fields[0].String, n.Fields[1].String})
		}
	}
	return list
}

// names reports whether the source is the flag, variable or key of a setting.
func (c complaint) names(setting string) bool {
	return slices.Contains([]string{setting, "--" + setting, EnvName(setting)}, c.source)
}

// misspells reports whether the source is unknown, and resembles a setting.
func (c complaint) misspells(setting string) bool {
	return strings.HasSuffix(c.reason, didYouMean("", setting)) ||
		strings.HasSuffix(c.reason, didYouMean("", EnvName(setting)))
}

// checkFirstState returns an error if a setting of a new cluster's first state was given, but is not in effect: it has
// the wrong type, is misspelled, or stands beside a configuration file. A warning would not do, because the cluster
// would start empty or without authentication, and a correction would come too late.
func (o *Outcome) checkFirstState(c *Config) error {
	complaints := o.complaints()
	for _, ignored := range c.Ignored {
		complaints = append(complaints, complaint{ignored.Source, ignored.Err.Error()})
	}
	auto := c.InitialClusterState == "auto"
	for _, complaint := range complaints {
		for _, name := range []string{"initial-restore", "initial-restore-flags", "initial-root-password-file"} {
			// Without auto, a similar name may be a script's own, and an empty variable comes from a template.
			meant := auto && (complaint.names(name) || complaint.misspells(name)) ||
				c.IsNewCluster() && complaint.names(name) && complaint.reason != emptyVariable
			if meant && !c.given(name) {
				return fmt.Errorf("a member without data does not start while %s is ignored: %s: %s",
					name, complaint.source, complaint.reason)
			}
		}
	}
	return nil
}
