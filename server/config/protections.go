package config

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"sluice/runtime/settings"
)

// protections are the settings without which a member can lose or disclose data. Each has the settings that give the
// same protection. Losing any other setting to a configuration file only causes a warning, as in etcd.
var protections = map[string][]string{
	"cert-file": {"auto-tls"}, "auto-tls": {"cert-file"},
	"client-cert-auth": {"trusted-ca-file"}, "trusted-ca-file": nil,
	"client-crl-file": nil, "client-cert-allowed-hostname": nil, "host-whitelist": nil,

	"peer-cert-file": {"peer-auto-tls"}, "peer-auto-tls": {"peer-cert-file"},
	"peer-client-cert-auth": {"peer-trusted-ca-file"}, "peer-trusted-ca-file": nil,
	"peer-crl-file": nil, "peer-cert-allowed-cn": nil, "peer-cert-allowed-hostname": nil,

	"audit-log": nil, "audit-level": nil, "monitor-role": nil, "metrics-page": nil,
	"trace-tls": nil, "trace-trusted-ca-file": nil,

	"initial-cluster-state": nil, "backup-dir": nil, "backup-keep": nil,
	"archive-url": nil, "archive-endpoint": nil, "archive-recipient": nil, "archive-sse": nil, "archive-keep": nil,
}

// encryptions are the protections whose misspelled variable or key counts too, because a leak cannot be undone.
var encryptions = []string{"archive-recipient", "archive-sse"}

// voidProtection is a protection in a flag or variable beside a configuration file, or in a misplaced key of the file.
type voidProtection struct {
	spec                  settings.Spec
	source, value, reason string
}

// protectionsBesideFile returns the protections in the variables and in the flags, which fs has parsed into c.
func protectionsBesideFile(c *Config, fs *flag.FlagSet, env map[string]string) (list []voidProtection) {
	flags := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { flags[f.Name] = true })
	defaults, variables := Default(), Default()
	for s := range settings.All() {
		if _, protects := protections[s.Name]; !protects {
			continue
		}
		from, source := c, "--"+s.Name
		if !flags[s.Name] {
			from, source = variables, EnvName(s.Name)
			if env[source] == "" || variables.flagValue(s).Set(env[source]) != nil {
				continue
			}
		}
		value := from.Text(s.Name)
		if value != defaults.Text(s.Name) && isProtective(s.Name, value) {
			list = append(list, voidProtection{s, source, value, ignoredWithFile(s.Name)})
		}
	}
	return list
}

// noteMisplaced records an unused key of the file, if it asks for the TLS protection whose key is meant. Only TLS
// protections have nested keys.
func (o *Outcome) noteMisplaced(key, meant string, n node) {
	value := cmp.Or(n.resolved, n.text)
	if len(n.items) > 0 {
		value = n.items[0].text
	}
	for name := range protections {
		s := settings.MustLookup(name)
		if s.Keys()[0] == meant && strings.Contains(meant, ".") && isProtective(name, value) {
			o.misplaced = append(o.misplaced, voidProtection{s, shownKey(key), value, "move its value to " + meant})
		}
	}
}

// checkUnusedTLS returns an error if a certificate check applies to no listener, so that everybody is admitted.
func (c *Config) checkUnusedTLS() error {
	var problems []error
	check := func(side tlsSide, names ...string) {
		unused := slices.DeleteFunc(names, func(name string) bool { return !c.enabled(name) })
		if !side.listens && len(unused) > 0 {
			problems = append(problems, fmt.Errorf("a member without data does not start while no %s URL uses TLS, "+
				"because it would admit everybody without a certificate: use https in --listen-%[1]s-urls, or remove %s",
				side.name, strings.Join(unused, " and ")))
		}
	}
	check(c.clientSide(), "client-cert-auth", "client-cert-allowed-hostname", "client-cert-allowed-cn")
	check(c.peerSide(), "peer-client-cert-auth", "peer-cert-allowed-cn", "peer-cert-allowed-hostname")
	return errors.Join(problems...)
}

// isProtective tells the values of a protection that protect from those that do not.
func isProtective(name, value string) bool {
	switch name {
	case "initial-cluster-state":
		return value == "auto"
	case "metrics-page":
		return value == "false"
	case "archive-recipient":
		return value != "" && value != "none"
	case "host-whitelist":
		return value != "" && value != "*"
	}
	return value != "" && value != "false"
}

// dropProtections handles the protections that were asked for but are not in effect, like unusable values. A file's own
// value stands, unless it only turns the setting off, as etcd's sample file does. The result is the error for a member
// without data.
func (o *Outcome) dropProtections(c *Config, list []voidProtection) error {
	var problems []error
	drop := func(s settings.Spec, source string, err error) {
		c.ignore(s, settings.FromFlag, err)
		c.Ignored[len(c.Ignored)-1].Source = source
		problems = append(problems, fmt.Errorf("a member without data does not start while %s is ignored: %w", source, err))
	}
	for _, p := range slices.Concat(list, o.misplaced) {
		name := p.spec.Name
		inFile := c.Text(name) == p.value || c.given(name) && c.enabled(name)
		if !inFile && !slices.ContainsFunc(protections[name], c.enabled) && c.usesFeatureOf(p.spec) {
			drop(p.spec, p.source, fmt.Errorf("%s, or remove %s", p.reason, p.source))
		}
	}
	for _, complaint := range o.complaints() {
		for _, name := range encryptions {
			s := settings.MustLookup(name)
			if complaint.misspells(name) && !c.given(name) && c.usesFeatureOf(s) {
				drop(s, complaint.source, fmt.Errorf("correct or remove it: %s", complaint.reason))
			}
		}
	}
	return errors.Join(problems...)
}

func (c *Config) usesFeatureOf(s settings.Spec) bool {
	return s.Requires == "" || c.enabled(s.Requires)
}
