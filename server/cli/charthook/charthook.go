// Package charthook is the part of the Helm chart's hooks that etcdctl cannot do: it says why the cluster does not
// serve yet, adds root unless that user exists, and checks that authentication is on.
//
// The chart cannot know its image's version, and an older image would fail on a new subcommand. The chart therefore
// runs "sluice --version" with [Variable] set, for which an older image prints its version and succeeds.
package charthook

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/internal/connflags"
	"sluice/internal/text"
)

const (
	// Variable selects the task. "wait" waits until the cluster serves, "add-root" also adds root, and "test" makes a
	// single attempt. The connection and the credentials come from etcdctl's variables.
	Variable = "SLUICE_CHART_HOOK"
	// membersVariable lists the members' client URLs, separated by spaces.
	membersVariable = "SLUICE_CHART_MEMBERS"

	attemptTimeout, testTimeout, retryDelay = 5 * time.Second, 30 * time.Second, 500 * time.Millisecond
	responseBytesMax                        = 4096

	silentHint = "If a pod is Pending, kubectl describe says why; with too few usable nodes, set shareNodes=true. " +
		"If it runs, a NetworkPolicy may block this pod, which has the label app.kubernetes.io/component=tool. " +
		"Otherwise kubectl logs has the cause."
)

var errOpen = errors.New("authentication is off, although auth.rootSecret is set. helm upgrade enables it; " +
	"if there is no user root, that needs auth.createRoot=true")

type hook struct {
	connflags.Flags
	tls     *tls.Config
	addRoot bool
}

// Run performs the task, and returns the exit status. It prints the cause of the wait whenever that changes. The
// pod's deadline ends a wait that does not succeed.
func Run(ctx context.Context, getenv func(string) string, out io.Writer) int {
	h := hook{addRoot: getenv(Variable) == "add-root"}
	h.Define(attemptTimeout, func(string) bool { return false }) // it reads only variables
	h.Endpoints = getenv(connflags.Variable("endpoints"))
	err := h.ReadVariables(getenv)
	if err == nil {
		h.tls, err = h.TLS(out)
	}
	if err != nil {
		_, _ = fmt.Fprintln(out, err)
		return 1
	}
	once := getenv(Variable) == "test"
	if once {
		h.Timeout = testTimeout
	}
	for printed := ""; ; time.Sleep(retryDelay) {
		err := h.attempt(ctx)
		if err == nil {
			_, _ = fmt.Fprintln(out, "The cluster serves.")
			return 0
		}
		cause := fmt.Sprintf("%s is not ready: %v\n%s", h.Endpoints, err, h.explain(ctx, getenv(membersVariable)))
		if cause != printed {
			_, _ = io.WriteString(out, cause)
			printed = cause
		}
		if once || ctx.Err() != nil {
			return 1
		}
	}
}

// attempt uses a new connection, so that gRPC's backoff does not grow.
func (h *hook) attempt(ctx context.Context) error {
	security := insecure.NewCredentials()
	if h.tls != nil {
		security = credentials.NewTLS(h.tls)
	}
	_, address, _ := strings.Cut(h.Endpoints, "://")
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	client := pb.NewAuthClient(conn)
	first, cancel := context.WithTimeout(ctx, h.Timeout)
	defer cancel()
	// This call commits an entry, needs no user, and works under an alarm.
	status, err := client.AuthStatus(first, &pb.AuthStatusRequest{}, grpc.WaitForReady(true))
	if err != nil || h.User == "" {
		return err
	}
	ctx, cancel = context.WithTimeout(ctx, testTimeout) // hashing a password can be slow
	defer cancel()
	if status.Enabled {
		if _, err := client.Authenticate(ctx, &pb.AuthenticateRequest{Name: h.User, Password: h.Password}); err != nil {
			return fmt.Errorf("authentication is on, and no rollback turns it off, but root cannot log in: %w. "+
				"Put its exact password into auth.rootSecret; a final newline counts", err)
		}
		return nil
	}
	if h.addRoot {
		_, err := client.UserAdd(ctx, &pb.AuthUserAddRequest{Name: h.User, Password: h.Password})
		if err == nil || errors.Is(err, rpctypes.ErrGRPCUserAlreadyExist) {
			// etcdctl would fail if the role existed already.
			_, err = client.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: h.User, Role: "root"})
		}
		if err != nil {
			return fmt.Errorf("add root: %w", err)
		}
		h.addRoot = false
	}
	return errOpen // until etcdctl, in the pod's other container, has enabled it
}

// explain returns a line for each member that is not ready.
func (h *hook) explain(ctx context.Context, members string) string {
	urls := strings.Fields(members)
	lines, errs := make([]string, len(urls)), make([]error, len(urls))
	var probes sync.WaitGroup
	for i, url := range urls {
		probes.Go(func() {
			var reason string
			if reason, errs[i] = h.whyUnready(ctx, url); errs[i] != nil {
				reason = errs[i].Error()
			}
			if reason != "" {
				lines[i] = fmt.Sprintf("  %s: %s\n", url, text.Printable(reason))
			}
		})
	}
	probes.Wait()
	if errors.Join(errs...) != nil {
		lines = append(lines, silentHint+"\n")
	}
	return strings.Join(lines, "")
}

// whyUnready returns the first failed check of a member's /readyz, or "" if the member is ready.
func (h *hook) whyUnready(ctx context.Context, url string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz?verbose", nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Transport{TLSClientConfig: h.tls, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	_, failed, _ := strings.Cut(string(body), "[-]")
	failed, _, _ = strings.Cut(failed, "\n")
	return failed, err
}
