package config

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"go.uber.org/zap"

	"sluice/runtime/address"
	"sluice/runtime/settings"
)

func (o *Outcome) overridden(name, reason string) {
	o.note(zap.WarnLevel, "setting is overridden", zap.String("setting", name), zap.String("reason", reason))
}

func (o *Outcome) suspicious(name, reason string) {
	o.note(zap.WarnLevel, "setting has a suspicious value", zap.String("setting", name), zap.String("reason", reason))
}

// warnSuspiciousValues logs the values that are used as given, as in etcd, but look like a slip in a template.
func (o *Outcome) warnSuspiciousValues(c *Config) {
	o.warnSuspiciousRules(c)
	for s := range settings.All() {
		if !c.given(s.Name) || s.Name == sharesSetting {
			continue
		}
		name := s.Name
		if c.Origin(name) == settings.FromEnvironment {
			name = EnvName(name)
		}
		var values []string
		switch s.Type {
		case settings.Text:
			values = []string{c.Text(s.Name)}
		case settings.TextList, settings.TextSet:
			values = *pointer[[]string](c.field(s))
		case settings.URLList:
			if slices.ContainsFunc(*pointer[URLs](c.field(s)), func(u url.URL) bool { return u.User != nil }) {
				o.suspicious(name, "a URL contains credentials; clients and peers can read advertised URLs")
			}
		}
		for _, value := range values {
			if reason := slipIn(value); reason != "" && s.Name != "log-rotation-config-json" {
				o.suspicious(name, reason)
				break
			}
		}
	}
}

// slipIn describes what looks wrong with a text value, without quoting it.
func slipIn(value string) string {
	invisible := func(r rune) bool { return !unicode.IsPrint(r) }
	flagName, _, _ := strings.Cut(strings.TrimLeft(value, "-"), "=")
	_, isFlag := settings.Lookup(flagName)
	switch {
	case strings.Contains(value, "\r"):
		return "it contains a carriage return, probably from a file with Windows line endings"
	case strings.ContainsFunc(value, invisible):
		return "it contains a line break or another invisible character"
	case value != strings.TrimSpace(value):
		return "it starts or ends with a space"
	case len(value) > 1 && strings.Contains(`"'`, value[:1]) && strings.HasSuffix(value, value[:1]):
		return "the quotes around it are part of the value"
	case strings.Contains(value, "${"), strings.Contains(value, "$("), strings.Contains(value, "{{"):
		return "it contains a placeholder that was not expanded"
	case strings.Contains(value, " #"):
		return "a comment is part of the value; in an environment file, a comment needs a line of its own"
	case isFlag && strings.HasPrefix(value, "-"):
		return "its value is missing, so it has taken the next flag, --" + flagName + ", as its value"
	}
	return ""
}

// warnOverridden logs the settings that another setting replaces.
func (o *Outcome) warnOverridden(c *Config) {
	for _, pair := range c.Tune {
		if name, _, _ := strings.Cut(pair, "="); c.given(name) {
			o.overridden(name, "--tune sets it too")
		}
	}
	if c.given("initial-cluster-token") && c.Discovery.Token != "" {
		o.overridden("initial-cluster-token", "the discovery token is used instead")
	}
}

// warnUnusedTLS logs the access checks that no listener applies. They would let an operator believe that a port is
// protected.
func (o *Outcome) warnUnusedTLS(c *Config) {
	unused := func(urls URLs, reason string, names ...string) {
		for _, name := range names {
			if c.given(name) && c.enabled(name) && !slices.ContainsFunc(urls, Secure) {
				o.noEffect(name, reason)
			}
		}
	}
	unused(slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenMetricsURLs), "no client URL uses TLS",
		"trusted-ca-file", "client-crl-file", "client-cert-allowed-hostname", "client-cert-allowed-cn")
	unused(c.ListenPeerURLs, "no peer URL uses TLS", "peer-client-cert-auth", "peer-crl-file")
}

// warnSharedAddresses logs initial members that spell one address differently. etcd starts with them.
func (o *Outcome) warnSharedAddresses(c *Config) {
	peers, _ := c.InitialPeers() // Prepare reports the error
	spellings := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		for _, u := range peers[name].Strings() {
			if other, ok := spellings[address.URL(u)]; ok && other != u {
				o.suspicious("initial-cluster", "it lists "+address.URL(u)+" twice, spelled differently")
			}
			spellings[address.URL(u)] = u
		}
	}
}
