//go:build integration || long

package operator

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// advice is an instruction in a message, and what the operator does about it.
type advice struct {
	pattern *regexp.Regexp
	// follow takes the member that the message is about, and the submatches. It may decline.
	follow func(o *operator, m *machine, match []string) (followed bool)
}

func advise(pattern string, follow func(*operator, *machine, []string) bool) advice {
	return advice{regexp.MustCompile(pattern), follow}
}

// waitingAdvice is for a member without data. The first entry that the operator can follow applies.
func waitingAdvice() []advice {
	const allRespond = `Not responding: none\..*`
	return []advice{
		advise(`(a directory is missing.*Mount its volume|list s3://).*`, (*operator).mountAsAdvised),
		advise(allRespond+`To restore anyway, stop its members and move it aside`, (*operator).emptySurvivors),
		advise(allRespond+`stop the members with data, move their data aside.*`, (*operator).emptySurvivors),
		advise(allRespond+`use --force-new-cluster.*`, (*operator).forceAsAdvised),
		advise(`Put it into (\S+);`, func(o *operator, _ *machine, match []string) bool {
			o.putKey(match[1])
			return true
		}),
		advise(`Restart this member with the private key in a file, and with (\S+)=FILE`, (*operator).giveKey),
		advise(`the backup (\S+) on \S+ Copy it under that name`, (*operator).copyBackup),
		advise(`either of two states .*A date is in the future`, (*operator).dismissMisdated),
		advise(`either of two states may be the right one.*`, (*operator).chooseOwnState),
		advise(`If that cluster is a copy, stop it and move that state away`, (*operator).dismissCopy),
		advise(`[Gg]ive this cluster an --archive-url and a --backup-dir of its own`, (*operator).giveOwnPlaces),
		advise(`cannot read .*Restart this member with those settings`, (*operator).pinAsAdvised),
	}
}

var stillPinned = regexp.MustCompile(`(\S+) still has the --initial-restore .*Restart it with --initial-restore=latest`)

// followAdvice follows one instruction that is not a command.
func (o *operator) followAdvice() {
	recovering := o.recovering
	o.recovering = false // while it waits for the steps of that instruction
	defer func() { o.recovering = recovering }()
	for _, m := range o.running() {
		for _, text := range m.status(o.ctx).messages() {
			if recovering && o.followWaiting(m, text) || o.followUnpin(text) || o.followMisdated(m, text) {
				return
			}
		}
	}
}

func (o *operator) followWaiting(m *machine, text string) bool {
	if !strings.HasPrefix(text, m.Name+" has no data") || strings.Contains(text, "That member waits") {
		return false
	}
	o.say("reads: %s", text)
	for _, a := range waitingAdvice() {
		if match := a.pattern.FindStringSubmatch(text); match != nil && a.follow(o, m, match) {
			return true
		}
	}
	return false
}

// followUnpin restarts the members whose settings still have the source, if all members serve.
func (o *operator) followUnpin(text string) bool {
	pinned := func(m *machine) bool { return strings.Contains(strings.Join(m.flags, " "), "--initial-restore=") }
	if !stillPinned.MatchString(text) || !slices.ContainsFunc(o.members, pinned) ||
		slices.ContainsFunc(o.members, func(m *machine) bool { return !m.gives(o.ctx, readyz) }) {
		return false
	}
	o.say("reads: %s", text)
	o.returnToLatest()
	return true
}

func (o *operator) followMisdated(m *machine, text string) bool {
	return strings.Contains(text, "is dated in the future") && o.dismissMisdated(m, []string{text})
}

// dismissMisdated moves the lowest state in a message away, because the operator knows that a clock was ahead.
func (o *operator) dismissMisdated(_ *machine, match []string) bool {
	lowest := slices.MinFunc(statesIn(match[0]), func(a, b state) int { return cmp.Compare(a.revision, b.revision) })
	o.moveAway(cmp.Or(lowest.backup, o.path("archive/"+lowest.timeline)))
	return true
}

// mountAsAdvised declines if the operator prefers the forced start that the same message offers.
func (o *operator) mountAsAdvised(_ *machine, match []string) bool {
	if !o.cautious && strings.Contains(match[0], "use --force-new-cluster") {
		return false
	}
	o.mountArchive()
	return true
}

func (o *operator) emptySurvivors(_ *machine, match []string) bool {
	restarted := o.survivors
	o.stop(o.survivors...)
	o.wipe(o.survivors...)
	if strings.Contains(match[0], "start all members with --initial-restore=latest") {
		o.latest, restarted = true, o.members
		o.stop(o.members...)
	}
	o.start(restarted...)
	o.survivors = nil
	return true
}

var admittedLoss = regexp.MustCompile(`has revision (\d+), and a saved state may be newer.*which loses any such writes`)

func (o *operator) forceAsAdvised(_ *machine, match []string) bool {
	if o.survivors == nil { // the text has outlasted their data
		return false
	}
	if admitted := admittedLoss.FindStringSubmatch(match[0]); admitted != nil {
		o.say("accepts the loss of the writes after revision %s", admitted[1])
		o.load.giveUp(number(admitted[1]))
	}
	o.continueFrom(o.bestSurvivor(), false)
	o.survivors = nil
	return true
}

func (o *operator) giveKey(m *machine, match []string) bool {
	o.putKey(o.path("key"))
	m.flags = append(slices.Clone(m.flags), match[1]+"="+o.path("key"))
	o.restart(m)
	return true
}

func (o *operator) copyBackup(m *machine, match []string) bool {
	if err := os.Link(match[1], filepath.Join(o.backupDir(m), filepath.Base(match[1]))); !os.IsExist(err) {
		o.check(err)
	}
	return true
}

// chooseOwnState gives up the second writer's state. Between two states of its own, the operator cannot choose.
func (o *operator) chooseOwnState(m *machine, match []string) bool {
	states := statesIn(match[0])
	own := slices.DeleteFunc(slices.Clone(states), func(s state) bool { return o.isOfSecondWriter(s.timeline) })
	if len(own) == 0 || len(own) == len(states) {
		return false
	}
	if o.cautious {
		o.dismissSecondWriter()
	} else {
		o.staging.kill()
		o.pin(m, own[0], match[0])
	}
	return true
}

func (o *operator) dismissCopy(*machine, []string) bool {
	o.dismissSecondWriter()
	return true
}

// giveOwnPlaces leaves the members an empty archive and no backups.
func (o *operator) giveOwnPlaces(*machine, []string) bool {
	if o.staging == nil { // the text has outlasted it
		return false
	}
	o.dismissSecondWriter()
	o.moveAway(o.savedPaths()...)
	return true
}

func (o *operator) pinAsAdvised(m *machine, match []string) bool {
	states := statesIn(match[0])
	if len(states) == 0 || o.key == nil {
		return false
	}
	o.putKey(o.path("key"))
	o.pin(m, states[0], match[0])
	return true
}

// pin restarts m with the settings of a state. They stay, unless the message says when to take them back.
func (o *operator) pin(m *machine, s state, message string) {
	o.mustUnpin = strings.Contains(message, "restart each member with --initial-restore=latest")
	m.flags = o.settingsFor(s)
	o.restart(m)
}

// state is a saved state that a message names: a timeline or a backup.
type state struct {
	revision         int64
	timeline, backup string
}

var statePattern = regexp.MustCompile(`revision (\d+) of \S+Z (?:in the timeline |in the backup |` +
	`\(--initial-restore=(?:\S+ and with --timeline=)?)(?:(v1-[\w.-]*\w)|(\S+\.db))`)

func statesIn(text string) (states []state) {
	for _, match := range statePattern.FindAllStringSubmatch(text, -1) {
		states = append(states, state{number(match[1]), match[2], match[3]})
	}
	return states
}

// settingsFor returns the settings that restore a state, as the messages and the runbook give them.
func (o *operator) settingsFor(s state) []string {
	if s.timeline == "" {
		return []string{"--initial-restore=" + s.backup}
	}
	options := "--timeline=" + s.timeline
	if o.key != nil {
		options += " " + o.identityOption()
	}
	return []string{"--initial-restore=" + o.archiveURL(), "--initial-restore-flags=" + options}
}
