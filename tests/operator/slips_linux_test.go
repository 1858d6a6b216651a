//go:build integration || long

package operator

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"syscall"

	"sluice/tests/testkit/need"
)

// slip is a mistake or a fault around the voter m.
type slip struct {
	name                   string
	make                   func(o *operator, m *machine) (undo func())
	atFounding, needsPeers bool
}

// These need preparation before the cluster starts.
const oneWay, proxied, frozen = "a one-way link", "a proxy variable", "a frozen volume"

var slips = []slip{
	{name: "first starts alone", make: (*operator).startAlone, atFounding: true},
	{name: "a stale URL", make: (*operator).startAtAnotherURL, atFounding: true, needsPeers: true},
	{name: "a forced start left in place", make: (*operator).leaveForce, needsPeers: true},
	{name: "a restore left in place", make: (*operator).leaveRestore},
	{name: "a wrong URL", needsPeers: true, make: func(o *operator, m *machine) func() {
		return o.misconfigure(m, "--listen-peer-urls=http://"+need.Address(o.t))
	}},
	{name: "a wrong name", make: (*operator).startNamesake, needsPeers: true},
	{name: "a stale list", needsPeers: true, make: func(o *operator, m *machine) func() {
		return o.misconfigure(m, "--initial-cluster="+m.Name+"="+m.Advertised)
	}},
	{name: "an unmounted volume", make: (*operator).unmount},
	{name: "a rolled-back volume", make: (*operator).rollBack, needsPeers: true},
	{name: "a cloned volume", make: (*operator).clone, needsPeers: true},
	{name: "a full volume", make: (*operator).fill},
	{name: frozen, make: func(_ *operator, m *machine) func() {
		m.frozen.Store(true)
		return func() { m.frozen.Store(false) }
	}},
	{name: oneWay, needsPeers: true, make: func(o *operator, m *machine) func() {
		o.links.Refuse(m.Name)
		o.restart(m)
		return o.links.Heal
	}},
	{name: proxied, needsPeers: true, make: func(o *operator, m *machine) func() {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusForbidden)
		}))
		o.t.Cleanup(proxy.Close)
		m.env = []string{"HTTP_PROXY=" + proxy.URL, "NO_PROXY=", "no_proxy="}
		return o.misconfigure(m)
	}},
}

func (o *operator) misconfigure(m *machine, flags ...string) (undo func()) {
	m.flags = flags
	o.restart(m)
	return func() { o.reconfigure(m) }
}

// reconfigure restarts m with its usual settings.
func (o *operator) reconfigure(m *machine) {
	m.flags, m.env = nil, nil
	o.restart(m)
}

// tryOut starts and stops m as a cluster of one, and returns that cluster's ID.
func (o *operator) tryOut(m *machine, url string) string {
	m.flags = []string{"--initial-cluster=" + m.Name + "=" + url, "--initial-advertise-peer-urls=" + url}
	m.unsaved = true
	o.start(m)
	o.until("a first start", func() bool { return m.gives(o.ctx, readyz) })
	s := m.status(o.ctx)
	for _, n := range s.Notices {
		o.notices[n.Text] = true
	}
	o.stop(m)
	m.flags, m.unsaved = nil, false
	return s.Cluster
}

func (o *operator) startAlone(m *machine) func() {
	o.home = o.tryOut(m, m.Advertised)
	if o.rng.IntN(3) == 0 {
		return func() {} // the others join it
	}
	for _, other := range without(o.members, m) {
		o.tryOut(other, other.Advertised)
	}
	return o.keepOnlyHome
}

func (o *operator) startAtAnotherURL(m *machine) func() {
	o.tryOut(m, "http://"+need.Address(o.t))
	return func() {} // only a printed command ends this one
}

func (o *operator) leaveForce(m *machine) func() {
	o.force(m, true)
	for _, other := range o.members {
		o.until("the return of "+other.Name, func() bool { return other.gives(o.ctx, readyz) })
	}
	o.readNotices()
	return o.misconfigure(m, m.flags...)
}

// leaveRestore loses every disk while the setting of an earlier restore is in place.
func (o *operator) leaveRestore(*machine) func() {
	restored := o.restore()
	if o.plan.saves() { // the status would keep the operator from this slip
		o.checkNothingHeldIsMissing()
		o.takesWrites(o.members)
	} else {
		o.settle()
	}
	o.readNotices()
	reached := o.endTimeline()
	o.wipe(o.members...)
	o.load.newTimeline(reached)
	o.startRestored()
	o.returnToLatest()
	return func() { o.load.giveUp(restored) }
}

// startNamesake starts an empty member at another address, with a copy of m's settings.
func (o *operator) startNamesake(m *machine) func() {
	stray := o.newMachine("voter")
	list := m.Name + "=" + stray.Advertised
	for _, other := range without(o.members, m) {
		list += "," + other.Name + "=" + other.Advertised
	}
	stray.flags = []string{"--name=" + m.Name, "--initial-cluster=" + list}
	return o.startStray(stray)
}

func (o *operator) startStray(stray *machine) (undo func()) {
	o.strays = append(o.strays, stray)
	o.start(stray)
	return stray.kill
}

func (o *operator) unmount(m *machine) func() {
	o.home = m.status(o.ctx).Cluster
	o.stop(m)
	o.check(os.Rename(m.Dir, m.Dir+".volume"))
	o.start(m)
	return func() {
		if len(o.withRole("voter")) == 1 && m.role == "voter" && m.status(o.ctx).Cluster == o.home {
			o.check(os.RemoveAll(m.Dir + ".volume")) // m has rejoined, and the others have left: only it has the data
			return
		}
		o.load.pause()
		o.stop(m)
		o.wipe(m)
		o.check(os.Rename(m.Dir+".volume", m.Dir))
		o.forgetOtherClusters()
		o.reconfigure(m)
	}
}

// copyData stops m, and copies its data to dir.
func (o *operator) copyData(m *machine, dir string) {
	o.stop(m)
	o.check(os.MkdirAll(dir, 0o700))
	o.check(os.CopyFS(filepath.Join(dir, "member"), os.DirFS(filepath.Join(m.Dir, "member"))))
}

func (o *operator) rollBack(m *machine) func() {
	o.copyData(m, m.Dir+".copy")
	o.start(m)
	o.await(m)
	o.takesWrites([]*machine{m})
	o.stop(m)
	o.wipe(m)
	o.check(os.Rename(m.Dir+".copy", m.Dir))
	o.start(m)
	return func() {}
}

func (o *operator) clone(m *machine) func() {
	stray := o.newMachine("voter")
	o.copyData(m, stray.Dir)
	o.start(m)
	return o.startStray(stray)
}

func (o *operator) fill(m *machine) func() {
	volume := o.t.TempDir()
	if err := syscall.Mount("tmpfs", volume, "tmpfs", 0, "size=400m"); err != nil {
		need.SkipMissing(o.t, fmt.Errorf("a full volume needs the right to mount: %w", err))
	}
	o.t.Cleanup(func() {
		m.kill()
		o.check(syscall.Unmount(volume, syscall.MNT_DETACH))
	})
	o.copyData(m, filepath.Join(volume, "data"))
	m.Dir = filepath.Join(volume, "data")
	o.start(m)
	o.await(m)

	var fs syscall.Statfs_t
	o.check(syscall.Statfs(volume, &fs))
	resize := func(bytes uint64) {
		o.check(syscall.Mount("tmpfs", volume, "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", bytes)))
	}
	free := pick(o.rng, []uint64{1 << 20, 4 << 20, 12 << 20}, nil)
	resize((fs.Blocks-fs.Bfree)*uint64(fs.Bsize) + free)
	return func() { resize(1 << 30) }
}
