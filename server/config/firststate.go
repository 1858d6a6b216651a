package config

import (
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"
)

// checkFirstState returns an error if a setting of a new cluster's first state was given, but is not in effect: it has
// the wrong type, is misspelled, or stands beside a configuration file. A warning would not do, because the cluster
// would start empty or without authentication, and a correction would come too late.
func (o *Outcome) checkFirstState(c *Config) error {
	var complaints []string
	for _, ignored := range c.Ignored {
		complaints = append(complaints, ignored.Source+": "+ignored.Err.Error())
	}
	for _, n := range o.Notices {
		if n.Level == zap.WarnLevel && len(n.Fields) == 2 && n.Fields[1].Key == "reason" {
			complaints = append(complaints, n.Fields[0].String+": "+n.Fields[1].String)
		}
	}
	for _, complaint := range complaints {
		if c.InitialClusterState != "auto" && (!c.IsNewCluster() || !strings.HasPrefix(complaint, "--")) {
			continue // the variable or key may be a script's own
		}
		words := strings.FieldsFunc(complaint, func(r rune) bool { return strings.ContainsRune(" :?.", r) })
		for _, name := range []string{"initial-restore", "initial-restore-flags", "initial-root-password-file"} {
			if !c.given(name) && (slices.Contains(words, name) || slices.Contains(words, EnvName(name))) {
				return fmt.Errorf("a member without data does not start while %s is ignored: %s", name, complaint)
			}
		}
	}
	return nil
}
