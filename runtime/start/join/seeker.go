package join

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/condition"
	"sluice/internal/text"
	"sluice/runtime/address"
	"sluice/runtime/backup/restorable"
	"sluice/runtime/restore"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/notice"
	"sluice/runtime/workers/announce"
	"sluice/stages/apply/members"
)

const (
	// listenMin is how long a member listens before it founds a cluster. A cluster that has outgrown the member's
	// --initial-cluster dials it ten times a second.
	listenMin = time.Second
	// An unchanged wait is logged once per waitLogEvery, and progress once per progressLogEvery.
	waitLogEvery, progressLogEvery = 30 * time.Second, 2 * time.Second

	conditionSource = string(condition.Joining) // the daemon's pages read it
)

// Options configures --initial-cluster-state=auto.
type Options struct {
	Transport Transport
	// Restore returns the source of the first state, and RootPassword the password of its root. They are optional, and
	// are called only when this member founds a cluster.
	Restore      func() (restore.Config, error)
	RootPassword func() (string, error)
	// Source names what Restore returns, for comparison with the other members.
	Source string
	// Latest selects the newest state in the cluster's archive and backups. Restore then gives only the options.
	Latest bool
	// Empty allows an empty cluster although a saved state exists or may exist. Restore is then nil.
	Empty bool
	// IdentityFile is the archive's key file in what Restore returns. If it exists, a running member checks that it fits.
	IdentityFile string
	// Founded says that the cluster has existed. The member may join it, but does not found another.
	Founded bool
	// ClientCertificates says that this member's clients need a certificate.
	ClientCertificates bool
}

// Founding returns the settings with which a member would found a cluster. o is nil for a member without auto.
func Founding(o *Options, places restorable.Places) announce.Founding {
	f := announce.Founding{Archive: strings.TrimRight(places.Archive.URL, "/")}
	if o != nil {
		f.Restores, f.Latest, f.SetsRoot = o.Restore != nil, o.Latest, o.RootPassword != nil
	}
	return f
}

// Seeker finds the place of a member without data.
type Seeker struct {
	Options
	Storage     bootstrap.Config
	Interval    time.Duration // between rounds
	BcryptCost  int
	Conditions  *condition.Set
	Audit       func(action string, member uint64)
	CheckRoom   func(databaseBytes int64) error
	Role        announce.Role
	LearnersMax int
	Saved       restorable.Places
	Pin         restorable.Pin

	core    core
	first   *restore.First          // nil until the first state is prepared
	origin  string                  // of the first state, for the notice
	retryAt time.Time               // of an attempt to prepare the first state that has failed
	heldAt  *int64                  // the source's revision while awaitsConsent holds, so that it is not loaded again
	backups atomic.Pointer[backups] // written by watchBackups, read by Seek
	archive archiveWatch
	founder atomic.Pointer[applicant] // the latest record that continues a cluster; written by the peers' requests
	dialed  chan []string
	record  atomic.Pointer[applicant] // written by Seek, read by the peers' requests; nil once it has a place

	logged   string
	loggedAt time.Time
}

// Seek is bootstrap.Config.Seek. It returns an error only for a problem of this member's own settings or files.
func (s *Seeker) Seek(ctx context.Context, previous bootstrap.Place) (place bootstrap.Place, err error) {
	defer func() {
		s.record.Store(nil)
		if place.Database == "" {
			err = errors.Join(err, os.RemoveAll(s.Storage.StagingDir()))
		}
	}()
	seeking, cancel := context.WithCancel(ctx)
	defer cancel()
	s.watchBackups(seeking)
	if err := s.begin(ctx, previous); err != nil {
		return place, err
	}
	for listened := time.Duration(0); ; listened += s.Interval {
		for len(s.dialed) > 0 {
			s.core.meet(members.Member{PeerURLs: <-s.dialed})
		}
		s.core.self.ArchiveObstacle = s.archiveObstacle(seeking)
		request, err := json.Marshal(s.core.self)
		if err != nil {
			return place, err
		}
		replaces := s.core.replaces
		responses := survey(ctx, s.Transport, s.core.contacts, request)
		next := s.core.decide(responses)
		if listened >= listenMin { // by then, a listing has usually ended
			next = s.holdBack(next)
		}
		if next.survivor != nil {
			next.reason += ". " + s.waysOn(seeking, *next.survivor, responses)
		}
		if s.core.replaces != replaces { // now, because a restart after the removal would find no trace of the old ID
			notice.Post(s.Storage.Logger, s.Storage.SnapDir, s.core.replaces,
				"started without its data, and so replaced itself. If its disk is not new, check that its volume is mounted.")
		}
		switch {
		case ctx.Err() != nil:
		case next.renew:
			err = s.drawTicket(true)
		case next.join != nil:
			if place, ok := s.join(ctx, next); ok {
				return place, nil
			}
		case next.founders == nil:
			s.wait(next)
			if s.Latest && s.core.self.Cluster != 0 { // that cluster may have saved more since
				s.first, s.core.self.Continues = nil, nil
			}
		case listened < listenMin:
			err, listened = s.Transport.Pause(ctx, max(listenMin-listened-s.Interval, 0)), listenMin
		case len(s.dialed) > 0:
		case s.first == nil:
			err = s.prepare(ctx, next.peers) // this can take long, so another round follows
		default:
			return s.found(next.founders)
		}
		s.publish()
		if err = cmp.Or(err, s.Transport.Pause(ctx, s.Interval)); err != nil {
			return place, err
		}
	}
}

// begin checks the settings, and starts responding to peers and probes.
func (s *Seeker) begin(ctx context.Context, previous bootstrap.Place) error {
	initial, err := bootstrap.Found(ctx, s.Storage)
	if err != nil {
		return err
	}
	slices.SortFunc(initial.Members, func(a, b members.Member) int { return cmp.Compare(a.Name, b.Name) })
	c := core{token: s.Storage.InitialClusterToken, checkRoom: s.CheckRoom, previous: previous, founded: s.Founded}
	var list []string
	for _, m := range initial.Members {
		for _, u := range address.URLs(m.PeerURLs) {
			list = append(list, m.Name+"="+u)
		}
		if m.ID == initial.MemberID {
			c.self = applicant{Name: m.Name, PeerURLs: m.PeerURLs}
		} else {
			c.contacts = append(c.contacts, m)
		}
	}
	c.self.List, c.self.LearnersMax = strings.Join(list, ","), s.LearnersMax
	c.self.Founding = Founding(&s.Options, s.Saved)
	if s.Role != announce.Voter {
		c.self.Role = s.Role
	}
	if !s.Latest {
		c.self.Source = s.Source
	}
	if s.foundsEmptyUnasked() && s.Saved.Archive.URL != "" {
		c.self.ArchiveObstacle = notListed
	}
	c.listed = len(c.contacts)
	s.core, s.dialed = c, make(chan []string, unlistedMax)
	if err := s.drawTicket(false); err != nil {
		return err
	}
	s.publish()
	s.report("has no data, and is looking for its cluster")
	s.Transport.Serve(s.serve)
	return s.Transport.Waiting(ctx, func(urls []string) {
		select {
		case s.dialed <- urls:
		default: // that member dials again
		}
	})
}

func (s *Seeker) drawTicket(renew bool) error {
	ticket, err := s.Storage.Ticket(renew)
	self := &s.core.self
	self.ID = members.MemberID(self.PeerURLs, ticket) // copies of one disk image still differ
	self.Proof = self.proof(s.core.token)
	return err
}

func (s *Seeker) publish() {
	s.core.self.Backups = s.backups.Load()
	s.record.Store(new(s.core.self))
}

func (s *Seeker) serve(request []byte) ([]byte, error) {
	record := s.record.Load()
	if record == nil {
		return nil, errors.New("member is starting")
	}
	var a applicant
	if json.Unmarshal(request, &a) == nil && a.Continues != nil && a.Proof == a.proof(s.Storage.InitialClusterToken) {
		s.founder.Store(&a)
	}
	return json.Marshal(response{Empty: record})
}

func (s *Seeker) join(ctx context.Context, next step) (bootstrap.Place, bool) {
	v := next.join
	place := bootstrap.Place{MemberID: next.as, ClusterID: v.Cluster, Members: v.Members, DatabaseBytes: v.Bytes}
	if next.claimed {
		if err := s.Storage.CheckJoinable(ctx, place); err != nil {
			s.wait(waits("to join cluster %x, whose version is undecided or unsupported: %v. To found a cluster, "+
				"all members need the same --initial-cluster-state", v.Cluster, err))
			return bootstrap.Place{}, false
		}
	}
	s.Storage.Logger.Info("joining a cluster",
		zap.String("cluster-id", text.Hex(v.Cluster)), zap.String("local-member-id", text.Hex(next.as)))
	if s.Restore != nil && !s.Latest && s.core.self.Cluster == v.Cluster {
		s.Storage.Logger.Warn("--initial-restore has no effect, because other members have data")
	}
	if founder := s.founder.Load(); founder != nil {
		if _, listed := v.member(founder.ID); listed {
			s.markContinued(founder.Continues)
		}
	}
	s.report(fmt.Sprintf("is joining cluster %x", v.Cluster))
	return place, true
}

// wait shows why the member waits.
func (s *Seeker) wait(next step) {
	if next.reason == "" {
		return
	}
	why := "waits " + next.reason
	if next.detail != "" {
		why += ". " + next.detail
	}
	c := condition.Joining.Bad("{member} has no data, and %s.", why)
	fields := []zap.Field{zap.String("reason", why)}
	if next.command != "" {
		c, fields = c.Run(next.command), append(fields, zap.String("command", next.command))
	}
	s.Conditions.Report(conditionSource, c)
	if s.due(next.reason+next.command, waitLogEvery) {
		s.Storage.Logger.Warn("waiting to found or join a cluster", fields...)
	}
}

func (s *Seeker) report(activity string) {
	s.Conditions.Report(conditionSource, condition.Joining.Warn("{member} %s.", activity))
}

// due reports whether to log a line about subject.
func (s *Seeker) due(subject string, every time.Duration) bool {
	if subject == s.logged && time.Since(s.loggedAt) < every {
		return false
	}
	s.logged, s.loggedAt = subject, time.Now()
	return true
}
