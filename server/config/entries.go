package config

import (
	"errors"
	"slices"
	"strings"

	"sluice/runtime/settings"
	"sluice/runtime/shares"
)

// Two settings are lists of independent entries. A mistake in one entry must not turn off the others.
const (
	sharesSetting = "admission-shares"
	tuneSetting   = "tune"
)

// ignoreUnparsed handles a variable or key that its setting could not read completely.
func (c *Config) ignoreUnparsed(s settings.Spec, origin settings.Origin, err error) {
	if s.Name != tuneSetting || len(c.Tune) == 0 {
		c.ignore(s, origin, err)
		return
	}
	c.Origins[s.Name] = origin
	c.ignorePart(s.Name, err)
}

// ignoreInvalidEntries removes the entries that are invalid. Those of a flag remain, so that check reports them.
func (c *Config) ignoreInvalidEntries() {
	text, err := c.usableRules(sharesSetting, c.AdmissionShares)
	c.AdmissionShares = text
	if err != nil {
		c.ignoreEntries(sharesSetting, text == "", err)
	}

	trial := c.clone()
	trial.Origins = nil // so that only --tune is checked
	var kept []string
	var wrong error
	for _, pair := range c.Tune {
		if text, ok := strings.CutPrefix(pair, sharesSetting+"="); ok && text != settings.Default {
			text, err := c.usableRules(tuneSetting, text)
			pair, wrong = sharesSetting+"="+text, errors.Join(wrong, err)
			if err != nil && text == "" {
				continue
			}
		}
		trial.Tune = append(slices.Clip(kept), pair)
		if err := checkTune(trial); err != nil && c.Origin(tuneSetting) != settings.FromFlag {
			wrong = errors.Join(wrong, err)
			continue
		}
		kept = trial.Tune
	}
	c.Tune = kept
	if wrong != nil {
		c.ignoreEntries(tuneSetting, len(kept) == 0, wrong)
	}
}

// usableRules returns the valid rules of text, which comes from the named setting, and an error for the others. A flag
// keeps its text if that stops the start. One that only shares.Parse accepts has never stopped it.
func (c *Config) usableRules(name, text string) (string, error) {
	list, err := shares.Usable(text)
	if _, fatal := shares.Parse(text); err == nil || fatal != nil && c.Origin(name) == settings.FromFlag {
		return text, nil
	}
	return shares.Format(list), err
}

func (c *Config) ignoreEntries(name string, all bool, err error) {
	if all {
		c.ignore(settings.MustLookup(name), c.Origin(name), err)
	} else {
		c.ignorePart(name, err)
	}
}

func (c *Config) ignorePart(name string, err error) {
	c.Ignored = append(slices.Clip(c.Ignored), IgnoredSetting{
		Source: sourceOf(name, c.Origin(name)), Effect: "only its valid entries apply", Err: err,
	})
}

// warnSuspiciousRules logs the rules that are valid but look like a slip.
func (o *Outcome) warnSuspiciousRules(c *Config) {
	text, _ := c.Effective(sharesSetting)
	list, _ := shares.Usable(text) // check reports the error
	if warning := shares.Warning(list); warning != "" {
		o.suspicious(sharesSetting, warning)
	}
}
