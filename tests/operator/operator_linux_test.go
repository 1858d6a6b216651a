//go:build integration || long

package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/s3dir"
	"sluice/tests/testkit/wait"
)

const (
	machinesMax = 14
	// progressTimeout is how long the operator waits before looking for a slip.
	progressTimeout = 6 * time.Second
)

// operator runs one cluster.
type operator struct {
	t     *testing.T
	ctx   context.Context
	rng   *rand.Rand
	plan  plan
	dir   string
	began time.Time
	links *process.Links
	flags []string // of every member
	load  *load
	places

	members, spare []*machine
	strays         []*machine // that run by mistake

	// About the slip of the current step.
	victim    *machine // nil without a slip
	undo      func()   // nil once it is corrected
	slippedAt time.Time
	notices   map[string]bool // that stood before it
	home      string          // the ID of the right cluster, if the slip can start another

	// About the current recovery of the whole cluster.
	recovering bool       // the operator follows the advice of waiting members
	survivors  []*machine // that have kept their data
	staging    *machine   // the second writer, if there is one
	cautious   bool       // which way the operator takes where a message offers two
	mustUnpin  bool       // a message has asked for the return to latest
}

func newOperator(t *testing.T, rng *rand.Rand, p plan) *operator {
	o := &operator{t: t, ctx: t.Context(), rng: rng, plan: p, dir: testkit.ShortDir(t), began: time.Now()}
	o.chooseFlags()
	o.preparePlaces()
	c := testkit.Describe(t, testkit.Spec{Size: machinesMax, Links: p.has(oneWay)})
	o.links = c.Links
	for _, d := range c.Members {
		m := &machine{Daemon: d, role: "voter"}
		d.Advertised = cmp.Or(d.Advertised, d.Peer)
		if p.has(proxied) { // Go never sends a loopback address to a proxy
			d.Advertised = strings.Replace(d.Advertised, "127.0.0.1", "0.0.0.0", 1)
		}
		if p.auth {
			m.user = "root"
		}
		if p.has(frozen) {
			d.HoldSyncs(func(string) {
				for m.frozen.Load() && o.ctx.Err() == nil {
					time.Sleep(20 * time.Millisecond)
				}
			})
		}
		t.Cleanup(func() { o.saveLog(m) })
		o.spare = append(o.spare, m)
	}
	rng.Shuffle(len(o.spare), func(i, j int) { o.spare[i], o.spare[j] = o.spare[j], o.spare[i] })
	o.load = newLoad(t, p.signal)
	for range p.voters {
		o.add("voter")
	}
	if p.replica {
		o.add("replica")
	}
	if p.standby {
		o.add("standby")
	}
	return o
}

func (o *operator) chooseFlags() {
	o.flags = []string{
		"--initial-cluster-state=auto", "--election-timeout=500", "--bcrypt-cost=4",
		"--max-learners=3", "--health-needs-leader",
	}
	if o.plan.replica || o.plan.standby {
		o.flags = append(o.flags, "--learner-serves-reads")
	}
	if o.plan.standby {
		o.flags = append(o.flags, "--replace-dead-after=1h")
	}
	if o.plan.auth {
		o.check(os.WriteFile(o.path("password"), []byte(password), 0o600))
		o.flags = append(o.flags, "--initial-root-password-file="+o.path("password"))
	}
}

func (o *operator) saveLog(m *machine) {
	m.kill()
	if o.t.Failed() && *logs != "" && m.logs != "" {
		o.check(os.MkdirAll(*logs, 0o700))
		o.check(os.WriteFile(filepath.Join(*logs, filepath.Base(o.t.Name())+"-"+m.Name), []byte(m.logs), 0o600))
	}
}

func (o *operator) path(name string) string { return filepath.Join(o.dir, name) }

func (o *operator) check(err error) {
	o.t.Helper()
	testkit.Check(o.t, err)
}

func (o *operator) say(format string, args ...any) {
	o.t.Logf("%5.1f s: %s", time.Since(o.began).Seconds(), fmt.Sprintf(format, args...))
}

// fail ends the run with what each member says.
func (o *operator) fail(format string, args ...any) {
	for _, m := range o.running() {
		o.say("%s says %+v", m.Name, m.status(o.ctx))
	}
	o.t.Fatalf(format, args...)
}

func (o *operator) newMachine(role string) (m *machine) {
	m, o.spare = o.spare[0], o.spare[1:]
	m.role = role
	o.load.include(m)
	return m
}

func (o *operator) add(role string) *machine {
	m := o.newMachine(role)
	o.members = append(o.members, m)
	return m
}

func (o *operator) running() []*machine {
	return slices.DeleteFunc(slices.Concat(o.members, o.strays), func(m *machine) bool { return !m.running() })
}

func (o *operator) withRole(role string) []*machine {
	return slices.DeleteFunc(slices.Clone(o.members), func(m *machine) bool { return m.role != role })
}

func (o *operator) shuffled(list []*machine) (out []*machine) {
	for _, i := range o.rng.Perm(len(list)) {
		out = append(out, list[i])
	}
	return out
}

func (o *operator) anyVoter() *machine { return pick(o.rng, o.withRole("voter"), nil) }

func (o *operator) start(list ...*machine) {
	for _, m := range list {
		m.kill()
		m.Others = nil
		for _, other := range without(o.members, m) {
			m.Others = append(m.Others, other.Name+"="+other.Advertised)
		}
		var err error
		m.notify, err = net.ListenPacket("unixgram", o.path(m.Name))
		o.check(err)
		m.Extra = slices.Concat(o.flags, o.savingFlags(m), []string{"--learner-role=" + m.role}, m.flags)
		m.Env = slices.Concat([]string{"NOTIFY_SOCKET=" + o.path(m.Name)}, s3dir.Env(), m.env)
		m.started, m.notified = true, false
		o.say("starts %s (%s) %v", m.Name, m.role, m.flags)
		o.check(m.Spawn())
	}
}

func (o *operator) stop(list ...*machine) {
	for _, m := range list {
		if m.running() && !m.frozen.Load() {
			if err := m.Stop(); !errors.Is(err, os.ErrProcessDone) {
				o.check(err)
			}
		}
		m.kill()
	}
}

// restart leaves the member down for long enough to miss some writes.
func (o *operator) restart(m *machine) {
	o.stop(m)
	time.Sleep(loadInterval)
	o.start(m)
}

func (o *operator) wipe(list ...*machine) {
	for _, m := range list {
		m.kill()
		o.check(os.RemoveAll(m.Dir))
	}
}

// take makes a step's slip, follows its procedure, and checks the signals after each.
func (o *operator) take(s step) {
	o.victim, o.home, o.cautious = nil, "", o.rng.IntN(2) == 0
	if s.slip != nil {
		o.makeSlip(*s.slip)
	}
	if s.procedure.stopsAll && s.slip != nil {
		o.correct()
		o.settle()
	}
	o.say("procedure: %s", s.procedure.name)
	if s.during == nil {
		s.procedure.follow(o)
	} else {
		o.say("slip: %s", s.during.name)
		s.during.make(o, s.procedure)
	}
	if o.undo != nil || o.rng.IntN(2) == 0 {
		o.audit()
	}
	o.correct()
	o.settle()
}

func (o *operator) makeSlip(s slip) {
	o.victim = o.anyVoter()
	o.say("slip: %s on %s", s.name, o.victim.Name)
	o.readNotices()
	o.undo = s.make(o, o.victim)
	o.slippedAt = time.Now()
	if s.atFounding {
		return
	}
	o.await(o.victim)
	if o.undo != nil && o.audit() {
		o.correct() // the status has told the operator of missing data
		o.settle()
	}
}

func (o *operator) readNotices() {
	o.notices = map[string]bool{}
	for _, m := range o.running() {
		for _, n := range m.status(o.ctx).Notices {
			o.notices[n.Text] = true
		}
	}
}

// await waits for the signal of each member.
func (o *operator) await(list ...*machine) {
	for _, m := range list {
		o.until(fmt.Sprintf("%s of %s", o.plan.signal, m.Name), func() bool {
			return m.running() && m.gives(o.ctx, o.plan.signal)
		})
	}
}

// awaitService is await for a step after which the runbook expects a finding.
func (o *operator) awaitService(list ...*machine) {
	if o.plan.signal != statusOK {
		o.await(list...)
		return
	}
	for _, m := range list {
		o.until("the service of "+m.Name, func() bool { return m.running() && m.gives(o.ctx, readyz) })
	}
}

// until waits for done. If that takes long, the operator reads what the members say, and corrects any slip.
func (o *operator) until(what string, done func() bool) {
	for began, read := time.Now(), time.Now(); !done(); time.Sleep(50*time.Millisecond + time.Since(began)/50) {
		exited := slices.IndexFunc(o.members, (*machine).exited)
		switch {
		case o.undo != nil && (exited >= 0 || time.Since(began) > progressTimeout):
			o.audit()
			o.correct()
			o.await(o.victim) // which the correction may have restarted
			began = time.Now()
		case time.Since(began) > wait.Limit:
			o.fail("check 4: the operator waits in vain for %s", what)
		case exited >= 0:
			o.revive(o.members[exited])
		case time.Since(read) > progressTimeout/2 && o.undo == nil:
			o.runPrintedCommands()
			o.followAdvice()
			read = time.Now()
		}
	}
}

// correct runs the printed commands, and then takes the slip back.
func (o *operator) correct() {
	undo := o.undo
	if undo == nil {
		return
	}
	o.undo = nil
	o.say("corrects the slip")
	held := o.heldWrites()
	if o.runPrintedCommands() {
		o.checkStillHeld(held)
	}
	undo()
}

func (o *operator) runPrintedCommands() (ran bool) {
	for _, m := range o.running() {
		for _, f := range m.status(o.ctx).Findings {
			for _, command := range f.Commands {
				o.shell(command)
				ran = true
			}
		}
	}
	return ran
}

// shell runs a command against the voters that serve, and reports whether it has succeeded.
func (o *operator) shell(command string) bool {
	var endpoints []string
	for _, m := range o.withRole("voter") {
		if m.running() && m.gives(o.ctx, readyz) {
			endpoints = append(endpoints, m.Client)
		}
	}
	cmd := exec.CommandContext(o.ctx, "sh", "-c", command)
	cmd.Env = []string{"PATH=" + filepath.Dir(need.Oracle(o.t).Etcdctl) + ":" + os.Getenv("PATH")}
	if !strings.Contains(command, "--endpoints") {
		cmd.Env = append(cmd.Env, "ETCDCTL_ENDPOINTS="+cmp.Or(strings.Join(endpoints, ","), o.members[0].Client))
	}
	if o.plan.auth {
		cmd.Env = append(cmd.Env, "ETCDCTL_USER=root:"+password)
	}
	err := cmd.Run()
	o.say("runs %s: %v", command, err)
	return err == nil
}

// revive follows the log and the doctor for a member that has exited. Under auto, only the commands for files apply.
func (o *operator) revive(m *machine) {
	log := m.Log()
	o.say("%s has ended with %v", m.Name, m.State())
	if o.recovering && strings.Contains(log, "--force-new-cluster is set, but this member has no data") {
		o.reconfigure(m)
		return
	}
	if o.victim == nil {
		o.fail("check 4: %s has exited without a slip:\n%s", m.Name, log[max(len(log)-2000, 0):])
	}
	var report struct{ Options []struct{ Commands []string } }
	out, _ := exec.CommandContext(o.ctx, m.Program, "doctor", "-o", "json", "--data-dir", m.Dir).Output()
	if json.Unmarshal(out, &report) == nil && len(report.Options) > 0 {
		for _, command := range report.Options[0].Commands {
			if strings.HasPrefix(command, "mv ") || strings.HasPrefix(command, "rm ") {
				o.shell(command)
			}
		}
	} else if strings.Contains(log, "data-dir used by this member must be removed") {
		o.wipe(m)
	}
	o.start(m)
}
