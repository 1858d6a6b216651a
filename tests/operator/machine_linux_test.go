//go:build integration || long

package operator

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const (
	password       = "secret"
	attemptTimeout = 3 * time.Second
)

// signal is what the operator waits for.
type signal string

const (
	systemd    signal = "READY=1"
	logLine    signal = "log line"
	readyz     signal = "/readyz"
	health     signal = "/health"
	grpcHealth signal = "gRPC health"
	statusOK   signal = "status"
)

var signals = []signal{systemd, logLine, readyz, health, grpcHealth, statusOK}

// machine runs one member. The load reads only its name, client URL, role and user.
type machine struct {
	*process.Daemon
	role, user string
	flags, env []string // besides the usual ones
	cluster    string   // its ID, if it is a second writer
	unsaved    bool     // it has no archive and no backups
	frozen     atomic.Bool

	started  bool // and not stopped by the operator
	notify   net.PacketConn
	notified bool
	logs     string // of earlier starts
}

func (m *machine) exited() bool {
	select {
	case <-m.Exited():
		return m.started
	default:
		return false
	}
}

func (m *machine) running() bool { return m.started && !m.exited() }

// gives reports whether the member gives the signal now, or has given it since its start.
func (m *machine) gives(ctx context.Context, s signal) bool {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	switch s {
	case systemd:
		_ = m.notify.SetDeadline(time.Now().Add(10 * time.Millisecond))
		_, _, err := m.notify.ReadFrom(make([]byte, 64))
		m.notified = m.notified || err == nil
		return m.notified
	case logLine:
		return strings.Contains(m.Log(), "ready to serve client requests")
	case grpcHealth:
		conn, err := grpc.NewClient(strings.TrimPrefix(m.Client, "http://"),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return false
		}
		defer func() { _ = conn.Close() }()
		response, _ := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
		return response.GetStatus() == healthpb.HealthCheckResponse_SERVING
	case statusOK:
		return m.status(ctx).ok
	default:
		page, err := m.Page(ctx, string(s))
		return err == nil && page.Close() == nil
	}
}

// status is the part of sluice status that the operator reads.
type status struct {
	ok      bool
	Cluster string
	Health  struct {
		Tolerated int `json:"failures_tolerated"`
	}
	Members []struct {
		ID, Name string
		Learner  bool
	}
	Findings, Notices []struct {
		Text     string
		Commands []string
	}
}

func (m *machine) status(ctx context.Context) (s status) {
	out, err := exec.CommandContext(ctx, m.Program, "status", "-o", "json", "--data-dir", m.Dir).Output()
	s.ok = json.Unmarshal(out, &s) == nil &&
		(err == nil || testkit.OnlyBusy(ctx, m.Program, "status", "--data-dir", m.Dir))
	return s
}

// messages returns the texts of the findings and the notices.
func (s status) messages() (texts []string) {
	for _, f := range slices.Concat(s.Findings, s.Notices) {
		texts = append(texts, f.Text)
	}
	return texts
}

// call gives use a new client, which knows nothing of earlier failures.
func (m *machine) call(ctx context.Context, use func(context.Context, *clientv3.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	cfg := clientv3.Config{Endpoints: []string{m.Client}, Context: ctx, Logger: zap.NewNop()}
	if m.user != "" {
		cfg.Username, cfg.Password = m.user, password
	}
	client, err := clientv3.New(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	return use(ctx, client)
}

func (m *machine) kill() {
	m.Kill()
	if m.started {
		m.logs += m.Log() + "\n\n"
		m.RemoveSocket()
		_ = m.notify.Close()
		_ = os.Remove(m.notify.LocalAddr().String())
	}
	m.started = false
}

func without(list []*machine, gone ...*machine) []*machine {
	return slices.DeleteFunc(slices.Clone(list), func(m *machine) bool { return slices.Contains(gone, m) })
}
