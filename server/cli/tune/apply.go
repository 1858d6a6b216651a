package tune

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"sluice/internal/text"
	"sluice/runtime/settings"
	"sluice/server/admin/adminclient"
)

// apply carries out the command on members. It checks the arguments and its access on all that respond before it changes
// any. A member that does not respond is only reported, so that the others can be tuned during an outage.
func (o *options) apply(ctx context.Context, members []*Member) ([]result, error) {
	results, plans := make([]result, len(members)), make([]*plan, len(members))
	checkCtx := ctx
	if len(members) > 1 && o.writes() { // a member that hangs must leave time for the change
		var cancel context.CancelFunc
		checkCtx, cancel = context.WithTimeout(ctx, o.Timeout/2)
		defer cancel()
	}
	each(members, func(i int, m *Member) {
		results[i] = result{ID: m.ID, Name: m.Name}
		if o.Output != adminclient.JSON {
			results[i].Name = text.Printable(m.Name)
		}
		list, err := m.List(checkCtx)
		if err == nil {
			plans[i], err = o.newPlan(list)
		}
		if err == nil && o.writes() {
			err = m.verify(checkCtx, plans[i].change)
		}
		results[i].fail(err)
	})
	if o.writes() && slices.ContainsFunc(results, func(r result) bool { return refuses(r.err) }) {
		for i := range results {
			if results[i].err == nil {
				results[i].fail(unchanged(errors.New("the command is invalid for another member, or lacks the access to it")))
			}
		}
	}
	if !slices.ContainsFunc(results, func(r result) bool { return r.err == nil }) {
		return results, nil
	}
	if err := o.checkRemovals(plans); err != nil {
		return nil, err
	}
	each(members, func(i int, m *Member) {
		if r := &results[i]; r.err == nil {
			r.fail(o.execute(ctx, m, plans[i], r))
		}
	})
	return results, nil
}

// each works on all members at once, so that an unreachable one does not use up the others' time.
func each(members []*Member, work func(int, *Member)) {
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { work(i, m) })
	}
	wg.Wait()
}

// execute carries out p, and fills r with what is to be shown.
func (o *options) execute(ctx context.Context, m *Member, p *plan, r *result) (err error) {
	named, list := slices.AppendSeq(slices.Clone(o.names), maps.Keys(p.values)), slices.Clone(p.before)
	if len(p.values) > 0 {
		changed, err := m.change(ctx, p.change)
		if err != nil {
			return err
		}
		for i := range list {
			if v, err := find(changed, list[i].Name); err == nil {
				list[i] = v
			}
		}
	}
	if o.forget {
		if list, err = m.forget(ctx, named, o.confirmed); err != nil {
			return err
		}
	}
	r.Settings = slices.DeleteFunc(list, func(v settings.Value) bool {
		return len(named) > 0 && !slices.Contains(named, v.Name)
	})
	if slices.Contains(named, rulesSetting) {
		r.RemovedRules = removedRules(p.before, r.Settings)
		r.Quotas, _ = m.quotas(ctx) // they only add to the output, and the command has succeeded
	}
	return nil
}
