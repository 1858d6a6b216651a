package compat

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice/internal/text"
	"sluice/stages/apply/members"
)

const seeManual = `see "From etcd 3.4 and 3.5" in docs/migrating.md`

// Refusal says why Sluice does not start from a directory, and how to go on.
type Refusal struct {
	Reason  string
	Options []Option // alternatives, best first
}

// Option is one way to go on.
type Option struct {
	Text     string
	Commands []string // for a POSIX shell
}

func (r *Refusal) Error() string {
	text := r.Reason + ". Nothing was changed."
	for i, o := range r.Options {
		text += fmt.Sprintf(" Option %d. %s", i+1, o.Text)
		for _, command := range o.Commands {
			text += " `" + command + "`"
		}
	}
	return text + " For details, " + seeManual
}

func (d *Directory) refusal(reason string) *Refusal {
	return &Refusal{Reason: fmt.Sprintf("cannot start from %s: %s", d.paths.DataDir, reason)}
}

func (r *Refusal) advise(text string, commands ...string) {
	r.Options = append(r.Options, Option{text, commands})
}

// refuseRestore refuses a directory whose database is still the backup that an old tool has restored.
func (d *Directory) refuseRestore(v2 v2Traces) *Refusal {
	const reason = "it was restored by a tool that is too old, such as the etcdctl of 3.4, " +
		"which leaves the members of the former cluster in the database"
	if v2.keys || !d.databaseIsCurrent() { // the old etcd has taken writes since
		return d.refuse(reason, v2)
	}
	r := d.refusal(reason)
	r.advise("Restore the same data again with sluice restore, on every member. "+d.bumpAdvice()+"This loses no write:",
		d.restore("")...)
	return r
}

// refuse refuses a directory that the old etcd can still run.
func (d *Directory) refuse(reason string, v2 v2Traces) *Refusal {
	const loss = "A restore keeps v3 keys, leases, users and roles, but no v2 keys"
	if v2.keys {
		reason += "; it holds v2 keys, which Sluice cannot serve and a restore leaves out, so copy them to v3 first"
	}
	r := d.refusal(reason)
	cluster, self := d.cluster()
	if len(cluster) == 1 && d.databaseIsCurrent() {
		r.advise("Restore from the member's own database, then start Sluice. "+loss+":", d.restore("")...)
	}
	endpoint := "CLIENT_URL"
	if len(self.ClientURLs) > 0 {
		endpoint = self.ClientURLs[0]
	}
	r.advise("Start the old etcd again, stop its clients and save a snapshot with the first command. Then stop every "+
		"member, restore that one file on each (sluice doctor prints each member's commands) and start Sluice. "+
		d.bumpAdvice()+loss+":",
		append([]string{"etcdctl --endpoints " + text.Quote(endpoint) + " snapshot save backup.db"},
			d.restore("backup.db")...)...)
	if d.clusterVersion().Less(oldest) && !v2.keys && d.membershipDiffers() == "" {
		r.advise("To avoid downtime, upgrade every member to etcd 3.6, one minor version at a time. " +
			"Then replace them with Sluice one by one.")
	}
	return r
}

// bumpAdvice returns the sentence about the flag that a restore of several members needs, or "".
func (d *Directory) bumpAdvice() string {
	if cluster, _ := d.cluster(); len(cluster) == 1 {
		return ""
	}
	return "The first sluice restore only prints a --bump-revision: add it to that command on every member. "
}

// cluster returns the committed members and this one among them. IDs stand in for unknown names, which serves a
// restore: it derives the new IDs from the URLs, and each member publishes its name when it starts.
func (d *Directory) cluster() (list []members.Member, self members.Member) {
	self = members.Member{ID: d.log.Contents.Metadata.NodeID}
	isSelf := func(m members.Member) bool { return m.ID == self.ID }
	list = d.loggedMembers(max(d.log.Contents.HardState.Commit, d.db.index))
	if !slices.ContainsFunc(list, isSelf) {
		list = append(list, self)
	}
	for i, m := range list {
		list[i].Name = cmp.Or(m.Name, members.Hex(m.ID))
		if len(m.PeerURLs) == 0 {
			list[i].PeerURLs = []string{"PEER_URL"}
		}
	}
	return list, list[slices.IndexFunc(list, isSelf)]
}

// restore returns the commands that move the member's files aside and restore file in their place. An empty file
// stands for the member's own database.
func (d *Directory) restore(file string) []string {
	p := d.paths
	suffix := ".old"
	for n := 2; exists(p.MemberDir+suffix) || exists(p.LogDir+suffix); n++ {
		suffix = fmt.Sprint(".old-", n)
	}
	source := text.Quote(file)
	if file == "" {
		source = text.Quote(filepath.Join(p.MemberDir+suffix, "snap", "db")) + " --skip-hash-check"
	}
	commands := []string{"mv " + text.Quote(p.MemberDir) + " " + text.Quote(p.MemberDir+suffix)}
	directories := "--data-dir " + text.Quote(p.DataDir)
	if p.LogDir != filepath.Join(p.MemberDir, "wal") {
		commands = append(commands, "mv "+text.Quote(p.LogDir)+" "+text.Quote(p.LogDir+suffix))
		directories += " --wal-dir " + text.Quote(p.LogDir)
	}
	cluster, self := d.cluster()
	var pairs []string
	for _, m := range cluster {
		for _, url := range m.PeerURLs {
			pairs = append(pairs, m.Name+"="+url)
		}
	}
	// A token of its own gives the new cluster another ID, so a member that still runs the old etcd cannot enter it.
	return append(commands, fmt.Sprintf("sluice restore %s %s --name %s --initial-advertise-peer-urls %s "+
		"--initial-cluster %s --initial-cluster-token from-%x", source, directories, text.Quote(self.Name),
		text.Quote(strings.Join(self.PeerURLs, ",")), text.Quote(strings.Join(pairs, ",")),
		d.log.Contents.Metadata.ClusterID))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
