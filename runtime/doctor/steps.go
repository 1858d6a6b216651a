package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"sluice/internal/text"
	"sluice/runtime/dbcheck"
	"sluice/runtime/start/retired"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

func (c *core) advise(text string, commands ...string) {
	c.report.options = append(c.report.options, option{text, commands})
}

func (c *core) self() (members.Member, bool) {
	i := slices.IndexFunc(c.members, func(m members.Member) bool { return m.ID == c.memberID })
	if i < 0 {
		return members.Member{}, false
	}
	return c.members[i], true
}

// others returns the other members, or nil if they cannot be told from this one.
func (c *core) others() []members.Member {
	if c.memberID == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.members), func(m members.Member) bool { return m.ID == c.memberID })
}

// alone reports whether this member is known to have no peer that has ever started.
func (c *core) alone() bool {
	_, listed := c.self()
	return listed && !slices.ContainsFunc(c.others(), members.Member.Started)
}

// needed reports whether the other members are known to have no quorum without this one.
func (c *core) needed() bool {
	self, listed := c.self()
	return listed && !self.IsLearner && len(voters(c.others())) < 2
}

func voters(list []members.Member) []members.Member {
	return slices.DeleteFunc(slices.Clone(list), func(m members.Member) bool { return m.IsLearner })
}

func (c *core) adviseOtherLog() {
	c.advise("Check the log in the default location. If it is sound, start the member without --wal-dir:",
		"sluice doctor --data-dir "+text.Quote(c.dataDir))
}

func (c *core) adviseStart() {
	var commands []string
	if c.obsoleteErr != nil {
		commands = append(commands, "rm "+strings.Join(quoteAll(c.log.Obsolete), " "))
	}
	text := "Start the member. It does not need the damaged segments, but etcd would refuse them:"
	switch {
	case c.db.missing:
		text = "Start the member. It rebuilds the database and loses nothing:"
	case c.superseded:
		text = "Start the member. It replaces the damaged database with the received one and loses nothing:"
	}
	c.advise(text, append(commands, c.start())...)
}

func (c *core) adviseLostDatabase() {
	if errors.Is(c.db.damage, backend.ErrFreelist) && !c.outvoted() {
		c.adviseNewFreelist()
	}
	// With a torn log, only the database could have shown that the missing write had been acknowledged.
	if c.rebuildable && !c.outvoted() && (c.log.State == dbcheck.LogSound || c.alone()) {
		c.advise("Move the database aside. The member rebuilds it at its next start:",
			c.moveAside(c.db.path), c.start())
	}
	c.adviseAutoRepair()
	c.adviseReplacement()
}

// adviseNewFreelist names two tools. etcdutl is usually at hand, but it loads the list and can crash on it.
func (c *core) adviseNewFreelist() {
	db, kept := text.Quote(c.db.path), text.Quote(c.db.path+c.asideSuffix)
	check := "sluice doctor " + c.directoryFlags()
	c.advise("Keep a copy of the database, rebuild its list of free pages, and check again. This loses no data. "+
		"Run the commands as the file's owner:",
		"cp -p "+db+" "+kept, "etcdutl defrag --data-dir "+text.Quote(c.dataDir), check)
	c.advise("If etcdutl fails, drop the list from that copy with go.etcd.io/bbolt/cmd/bbolt. This loses no data either:",
		fmt.Sprintf("bbolt surgery freelist abandon %s --output %s.new && mv %[2]s.new %[2]s", kept, db), check)
}

func (c *core) adviseAutoRepair() {
	if c.needed() {
		return
	}
	var commands []string
	if c.setAside != "" && !c.repairing {
		commands = append(commands, "rm "+text.Quote(c.setAside))
	}
	c.advise("If the other members have a quorum and run with --auto-repair, let the member copy a peer's database:",
		append(commands, c.start("--auto-repair"))...)
}

func (c *core) adviseLostLog() {
	if c.log.State == dbcheck.LogMissing {
		c.advise("If the member keeps its log elsewhere, name that directory:",
			"sluice doctor --data-dir "+text.Quote(c.dataDir)+" --wal-dir WAL_DIR")
	}
	c.report.warning = "Do not truncate or delete the log, and do not start etcd on this directory. A member that " +
		"returns without its entries and votes can make the cluster lose data."
	c.adviseReplacement()
}

// withAuto follows the commands of rejoin. A data directory does not show its member's settings.
const withAuto = "If the members run with --initial-cluster-state=auto, only move the data aside, and start this one " +
	"with its usual settings."

// adviseReplacement gives the ways to continue without this directory.
func (c *core) adviseReplacement() {
	switch {
	case c.alone():
		c.report.footer = "The directory lists no other running member. If there is one, do not restore: " +
			`follow "Replace a member" in docs/runbooks.md.`
		c.adviseRestore("")
	case c.needed():
		started := slices.DeleteFunc(c.others(), func(m members.Member) bool { return !m.Started() })
		survivor := append(voters(started), started...)[:1]
		c.advise(fmt.Sprintf("The other members have no quorum without this one. Restart %s once with "+
			"--force-new-cluster, which can lose the newest writes; if the archive or a backup has a higher revision "+
			"than that member, restore the cluster instead. After a forced start, add this member again:",
			text.Quote(survivor[0].Name)), c.rejoin(survivor)...)
		c.report.footer = withAuto
	default:
		id := "MEMBER_ID"
		if c.memberID != 0 {
			id = fmt.Sprintf("%x", c.memberID)
		}
		c.advise("If the other members have a quorum, replace this member:",
			append([]string{c.etcdctl(c.others(), "member remove "+id)}, c.rejoin(c.others())...)...)
		if len(c.members) == 0 {
			c.adviseRestore("For a cluster of one only. ")
		} else {
			c.report.footer = withAuto + ` Without a quorum, follow "Lost quorum" in docs/runbooks.md.`
		}
	}
}

func (c *core) adviseRetired() {
	c.report.warning = "Do not force a new cluster from this directory. Only if no newer data is left anywhere, delete " +
		text.Quote(c.retiredPath) + " to accept this older state."
	if !errors.Is(c.retired, retired.ErrSuperseded) {
		c.adviseReplacement()
		return
	}
	c.advise("If the other members have a quorum, move this data aside. The member then replaces itself again:",
		append(c.moveAll(), c.start("--initial-cluster-state auto"))...)
	c.report.footer = "Without a quorum, start every member with the directory that it used last."
}

func (c *core) adviseRejoin() {
	c.advise("Its ID can never rejoin. To use this machine again, add it as a new member:", c.rejoin(c.others())...)
	c.report.footer = withAuto
}

// rejoin returns the commands that add this machine, with empty directories, to the cluster of others.
func (c *core) rejoin(others []members.Member) []string {
	name, urls := c.nameAndURLs()
	add := fmt.Sprintf("member add %s --peer-urls %s", text.Quote(name), text.Quote(strings.Join(urls, ",")))
	if self, _ := c.self(); self.IsLearner {
		add += " --learner"
	}
	cluster := "INITIAL_CLUSTER"
	if _, listed := c.self(); listed {
		cluster = initialCluster(append(slices.Clone(others), members.Member{Name: name, PeerURLs: urls}))
	}
	return append(c.moveAll(), c.etcdctl(others, add), c.start("--initial-cluster-state existing",
		"--initial-advertise-peer-urls "+text.Quote(strings.Join(urls, ",")), "--initial-cluster "+text.Quote(cluster)))
}

func (c *core) adviseRestore(condition string) {
	name, urls := c.nameAndURLs()
	flags := fmt.Sprintf("%s --name %s --initial-advertise-peer-urls %s --initial-cluster %s",
		c.directoryFlags(), text.Quote(name), text.Quote(strings.Join(urls, ",")),
		text.Quote(initialCluster([]members.Member{{Name: name, PeerURLs: urls}})))
	if c.db.sound() && c.db.facts.Index > 0 && !c.outvoted() {
		moved := filepath.Join(c.memberDir+c.asideSuffix, "snap", "db")
		c.advise(fmt.Sprintf("%sRestore from the member's own database. This loses the writes after revision %d:",
			condition, c.db.facts.Revision),
			append(c.moveAll(), "sluice restore "+text.Quote(moved)+" --skip-hash-check "+flags, c.start())...)
	}
	c.advise(condition+"Restore the newest backup. This loses the writes since that backup:",
		append(c.moveAll(), "sluice restore BACKUP_FILE "+flags, c.start())...)
}

// nameAndURLs returns this member's name and peer URLs, or placeholders.
func (c *core) nameAndURLs() (string, []string) {
	self, _ := c.self()
	if len(self.PeerURLs) == 0 {
		self.PeerURLs = []string{"PEER_URL"}
	}
	return cmp.Or(self.Name, "NAME"), self.PeerURLs
}

func initialCluster(list []members.Member) string {
	var parts []string
	for _, m := range list {
		for _, url := range m.PeerURLs {
			// A joining member matches the others by URL, so any distinct name serves for one that has none yet.
			parts = append(parts, cmp.Or(m.Name, fmt.Sprintf("%x", m.ID))+"="+url)
		}
	}
	return strings.Join(parts, ",")
}

// etcdctl returns a command for the voters among list. Learners reject membership requests.
func (c *core) etcdctl(list []members.Member, arguments string) string {
	var endpoints []string
	for _, m := range list {
		if !m.IsLearner || len(list) == 1 { // a single survivor has become a voter
			endpoints = append(endpoints, m.ClientURLs...)
		}
	}
	return "etcdctl --endpoints " + text.Quote(cmp.Or(strings.Join(endpoints, ","), "CLIENT_URLS")) + " " + arguments
}

func (c *core) moveAside(path string) string {
	return "mv " + text.Quote(path) + " " + text.Quote(path+c.asideSuffix)
}

func (c *core) moveAll() (commands []string) {
	if c.hasMemberDir {
		commands = append(commands, c.moveAside(c.memberDir))
	}
	if c.separateLog && c.hasLogDir {
		commands = append(commands, c.moveAside(c.logDir))
	}
	return commands
}

func (c *core) directoryFlags() string {
	flags := "--data-dir " + text.Quote(c.dataDir)
	if c.separateLog {
		flags += " --wal-dir " + text.Quote(c.logDir)
	}
	return flags
}

// start returns the command that starts the member.
func (c *core) start(flags ...string) string {
	name, _ := c.nameAndURLs()
	return strings.Join(append([]string{"sluice --name", text.Quote(name), c.directoryFlags()}, flags...), " ")
}

func quoteAll(words []string) (quoted []string) {
	for _, word := range words {
		quoted = append(quoted, text.Quote(word))
	}
	return quoted
}
