//go:build integration || long

package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// toleranceLag is the manual's ten election timeouts, by which the number of tolerated failures can lag a fault.
	toleranceLag = 5 * time.Second
	// lagMax is for how long the other signals may be false, and a cluster may take to replace its leader on busy cores.
	lagMax = 20 * time.Second
)

var errMissing = errors.New("an acknowledged write is missing")

// soon repeats attempt for lagMax, and returns its last error.
func soon(attempt func() error) (err error) {
	for began := time.Now(); ; time.Sleep(loadInterval) {
		late := time.Since(began) > lagMax
		if err = attempt(); err == nil || late {
			return err
		}
	}
}

// audit makes checks 1 to 3, and reports whether clients see another cluster or miss data.
func (o *operator) audit() (differs bool) {
	o.say("checks the signals")
	if o.undo != nil {
		time.Sleep(time.Until(o.slippedAt.Add(toleranceLag)))
	}
	for _, m := range o.running() {
		err := soon(func() error {
			if err := o.load.checkReady(o.ctx, m); err != nil {
				return err
			}
			s := m.status(o.ctx)
			differs = differs || o.home != "" && s.Cluster != "" && s.Cluster != o.home
			if !s.ok {
				return nil
			}
			err := o.load.use(o.ctx, m)
			if err == nil {
				err = o.hasEveryWrite(m)
			}
			if err != nil && (!errors.Is(err, errMissing) || !o.hasNews(s)) {
				return fmt.Errorf("check 3: %s says OK, but %w", m.Name, err)
			}
			differs = differs || err != nil
			return nil
		})
		if err != nil {
			o.fail("%v", err)
		}
	}
	o.checkTolerance()
	return differs
}

// hasNews reports whether the status has a notice that the slip has caused.
func (o *operator) hasNews(s status) bool {
	for _, n := range s.Notices {
		if o.undo != nil && !o.notices[n.Text] {
			return true
		}
	}
	return false
}

// checkTolerance pauses as many voters as the most optimistic member allows. It spares the slip's victim, on which the
// quorum then depends.
func (o *operator) checkTolerance() {
	var claim status
	for _, m := range o.running() {
		if s := m.status(o.ctx); s.Health.Tolerated > claim.Health.Tolerated {
			claim = s
		}
	}
	var paused []*machine
	for _, m := range o.shuffled(without(o.running(), o.victim)) {
		if len(paused) < claim.Health.Tolerated && claim.votes(m) {
			o.say("pauses %s", m.Name)
			o.check(m.Signal(syscall.SIGSTOP))
			paused = append(paused, m)
		}
	}
	works := len(paused) == 0 || o.takesWrites(without(o.running(), paused...))
	for _, m := range paused {
		o.check(m.Signal(syscall.SIGCONT))
	}
	if !works {
		o.fail("check 1: writes stop without %d voters, although the status was %+v", len(paused), claim)
	}
}

func (s status) votes(m *machine) bool {
	for _, listed := range s.Members {
		if listed.Name == m.Name {
			return !listed.Learner
		}
	}
	return false
}

func (o *operator) takesWrites(list []*machine) bool {
	return soon(func() (err error) {
		for _, m := range list {
			if err = m.call(o.ctx, func(ctx context.Context, c *clientv3.Client) error {
				_, err := o.load.put(ctx, c)
				return err
			}); err == nil {
				break
			}
		}
		return err
	}) == nil
}

func (o *operator) keysOf(m *machine, options ...clientv3.OpOption) (keys map[string]bool, err error) {
	keys = map[string]bool{}
	return keys, m.call(o.ctx, func(ctx context.Context, c *clientv3.Client) error {
		got, err := c.Get(ctx, "k", append(options, clientv3.WithPrefix())...)
		for i := 0; err == nil && i < len(got.Kvs); i++ {
			keys[string(got.Kvs[i].Key)] = true
		}
		return err
	})
}

func (o *operator) hasEveryWrite(m *machine) error {
	writes := o.load.acknowledged()
	keys, err := o.keysOf(m)
	if i := slices.IndexFunc(writes, func(w write) bool { return !keys[w.key] }); err == nil && i >= 0 {
		return fmt.Errorf("%w: %+v", errMissing, writes[i])
	}
	return err
}

// heldWrites returns the keys that some ready member has.
func (o *operator) heldWrites() map[string]bool {
	held := map[string]bool{}
	for _, m := range o.running() {
		if m.gives(o.ctx, readyz) {
			keys, _ := o.keysOf(m, clientv3.WithSerializable())
			maps.Copy(held, keys)
		}
	}
	return held
}

// checkStillHeld is check 5 for the writes that the correction of a slip is about to give up. settle checks the rest.
func (o *operator) checkStillHeld(before map[string]bool) {
	if soon(func() error {
		after := o.heldWrites()
		maps.DeleteFunc(before, func(key string, _ bool) bool { return after[key] })
		if len(before) > 0 {
			return errMissing
		}
		return nil
	}) != nil {
		o.fail("check 5: %d keys are gone after the printed commands", len(before))
	}
}

// checkNothingHeldIsMissing is check 6. The load remembers the writes that a disk, a backup or the archive held at the
// loss, and forgets one only when the operator follows advice that gives it up.
func (o *operator) checkNothingHeldIsMissing() {
	for _, m := range o.members {
		if err := soon(func() error { return o.hasEveryWrite(m) }); err != nil {
			o.fail("check 6: no message has warned of it, but on %s, %v", m.Name, err)
		}
	}
}

// awaitReportOf is check 6 for a saved state that the running cluster lacks. It returns that state's description.
func (o *operator) awaitReportOf(revision int64) (named state) {
	if err := soon(func() error {
		for _, m := range o.members {
			s := m.status(o.ctx)
			for _, candidate := range statesIn(strings.Join(s.messages(), "\n")) {
				if !s.ok && candidate.revision >= revision {
					named = candidate
					return nil
				}
			}
		}
		return fmt.Errorf("no status reports the saved revision %d", revision)
	}); err != nil {
		o.fail("check 6: %v", errors.Join(err, o.hasEveryWrite(o.members[0])))
	}
	o.say("reads of %+v", named)
	return named
}

// settle is check 4: every member is OK, has its role and has every write.
func (o *operator) settle() {
	for _, m := range o.members {
		var s status
		o.until("the status OK on "+m.Name, func() bool {
			s = m.status(o.ctx)
			return s.ok && o.load.use(o.ctx, m) == nil
		})
		if m.role != "standby" && s.votes(m) != (m.role == "voter") {
			o.t.Errorf("check 4: %s is not a %s", m.Name, m.role)
		}
		if err := soon(func() error { return o.hasEveryWrite(m) }); err != nil {
			o.fail("check 4: %s says OK, but %v", m.Name, err)
		}
	}
}

// endTimeline pauses the load, judges it on every member that is not off, and returns the last revision.
func (o *operator) endTimeline(off ...*machine) (revision int64) {
	o.load.pause()
	for _, m := range without(o.members, off...) {
		err := soon(func() error {
			return m.call(o.ctx, func(ctx context.Context, c *clientv3.Client) (err error) {
				revision, err = o.load.judge(ctx, c)
				return err
			})
		})
		if err != nil {
			o.fail("check 4: on %s, %v", m.Name, err)
		}
	}
	return revision
}
