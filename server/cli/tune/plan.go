package tune

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice/runtime/settings"
	"sluice/runtime/shares"
	"sluice/server/admin/adminclient"
)

// rulesSetting holds the quotas, weights and rate limits.
const rulesSetting = "admission-shares"

// plan is what the command will do on one member. It has been checked against the member's settings.
type plan struct {
	change
	before  []settings.Value
	removed []string // the arguments of --remove-rule that this member has a rule for
}

// newPlan checks all arguments against a member's settings. It changes nothing.
func (o *options) newPlan(before []settings.Value) (*plan, error) {
	p := &plan{before: before, change: change{
		values: maps.Clone(o.changes), expected: map[string]string{}, save: o.save, confirmed: o.confirmed, lasts: o.lasts,
	}}
	for _, name := range o.names {
		v, err := find(before, name)
		if err != nil {
			return nil, unchanged(err)
		}
		if _, changed := p.values[name]; o.save && !changed {
			p.values[name] = v.Value
		}
	}
	if err := o.planRules(p); err != nil {
		return nil, unchanged(err)
	}
	if o.forget && !reportsRestart(before) {
		return nil, unchanged(fmt.Errorf("--forget is %w", adminclient.ErrUnsupported))
	}
	return p, check(before, p.values)
}

func unchanged(err error) error { return fmt.Errorf("%w: %w", err, settings.ErrInvalid) }

// planRules puts the new rules into p, spelled so that every release reads them alike.
func (o *options) planRules(p *plan) error {
	if text, ok := o.changes[rulesSetting]; ok && text != settings.Default {
		list, err := shares.Usable(text)
		p.values[rulesSetting] = shares.Format(list)
		return err
	}
	if !o.editsRules() {
		return nil
	}
	current, err := find(p.before, rulesSetting)
	if err != nil {
		return err
	}
	list, err := shares.Parse(current.Value)
	if err != nil {
		return fmt.Errorf("this program cannot read the member's rules: %w", err)
	}
	for _, subject := range o.removeRules {
		var found bool
		list, found = shares.Remove(list, subject)
		if found {
			p.removed = append(p.removed, subject)
		}
	}
	for _, rule := range o.setRules {
		if list, err = shares.Set(list, rule); err != nil {
			return fmt.Errorf("--set-rule %w", err)
		}
	}
	p.values[rulesSetting] = shares.Format(list)
	if current.Until != nil && o.lasts == 0 && p.values[rulesSetting] != current.Then {
		return errors.New("the rules have a temporary change, which this would make permanent; add --for, " +
			"or set all rules with " + rulesSetting + "=RULES")
	}
	if reportsRestart(p.before) {
		p.expected[rulesSetting] = current.Value
	}
	return nil
}

// checkRemovals fails if no member has a rule that is to be removed. It is enough that one has, so that a command that
// has failed on some members can be repeated.
func (o *options) checkRemovals(plans []*plan) error {
	for _, subject := range o.removeRules {
		if !slices.ContainsFunc(plans, func(p *plan) bool { return p != nil && slices.Contains(p.removed, subject) }) {
			return unchanged(fmt.Errorf("there is no rule for %q; --rules lists them", subject))
		}
	}
	return nil
}

// check applies the member's own tests to changes, with the units and ranges that it has reported.
func check(reported []settings.Value, changes map[string]string) error {
	registry := settings.New(settings.Config{})
	for _, v := range reported {
		least, errLeast := v.Unit.Parse(v.Min)
		most, errMost := v.Unit.Parse(v.Max)
		switch _, duplicate := registry.Get(v.Name); {
		case duplicate:
		case errors.Join(errLeast, errMost) != nil: // a text
			registry.Add(settings.String(v.Name, "", func() string { return "" },
				func(string) (func(), error) { return func() {}, nil }))
		default:
			registry.Add(settings.Number(v.Name, v.Unit, least, most, "", func() int64 { return 0 }, func(int64) {}))
		}
	}
	var list []settings.Change
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		list = append(list, settings.Change{Name: name, Value: changes[name]})
	}
	return registry.Check(list)
}

func find(list []settings.Value, name string) (settings.Value, error) {
	var names []string
	for _, v := range list {
		if v.Name == name {
			return v, nil
		}
		names = append(names, v.Name)
	}
	return settings.Value{}, settings.Unknown(name, names)
}

// reportsRestart tells members that can forget values and make conditional changes from older ones.
func reportsRestart(list []settings.Value) bool { return len(list) > 0 && list[0].Restart != nil }
