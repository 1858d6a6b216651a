package adminclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"
	"sync"

	"sluice/internal/connflags"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/terminal"
)

const (
	// DefaultEndpoint is tried when nothing else names a member.
	DefaultEndpoint = "127.0.0.1:2379"
	// DefaultVariable carries that endpoint in a command's environment. The program sets it unless it is set already,
	// and without it there is no default. A test therefore need never dial a port that it does not own.
	DefaultVariable = "SLUICE_DEFAULT_ENDPOINT"

	defaultDataDir    = "default.etcd"
	endpointsVariable = "ETCDCTL_ENDPOINTS"
	discoveryVariable = "ETCDCTL_DISCOVERY_SRV"
)

var errEmptyEndpoints = errors.New("--endpoints is empty") // probably an unset shell variable

// Target chooses the member and reads the TLS files. It may write notes and a password prompt to stderr.
func (f *Flags) Target(stderr io.Writer) (Target, error) {
	t, err := f.resolve(stderr)
	if err == nil && f.Changes {
		err = f.checkUnambiguous(t)
	}
	return t, err
}

func (f *Flags) resolve(stderr io.Writer) (Target, error) {
	t, named, err := f.choose(stderr)
	if err == nil {
		err = f.secure(&t, named, stderr)
	}
	for _, endpoint := range t.Endpoints {
		if err == nil {
			_, err = connflags.ParseEndpoint(endpoint, false)
		}
	}
	if err != nil {
		return t, cmdline.UsageError{Err: err}
	}
	c := &f.conn
	f.Timeout, t.Token = c.Timeout, c.Token
	t.Dialer = net.Dialer{Timeout: c.DialTimeout, KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: c.KeepAliveTime, Interval: c.KeepAliveTimeout,
	}}
	t.User, t.Password = c.User, c.Password
	if c.Given("password") {
		if t.User == "" {
			return t, cmdline.UsageError{Err: errors.New("--password needs --user")}
		}
		return t, nil
	}
	if user, password, both := strings.Cut(c.User, ":"); both {
		t.User, t.Password = user, password
	} else if t.User != "" && t.Password == "" && t.Token == "" && f.usesURLs(t) {
		t.Password, err = readPassword(t.User, stderr)
	}
	return t, err
}

func (f *Flags) usesURLs(t Target) bool { return len(t.Endpoints) > 0 || f.AllMembers }

// choose selects endpoints or a data directory. named is false if etcdctl's variable or default has made the choice.
func (f *Flags) choose(stderr io.Writer) (t Target, named bool, err error) {
	exported := f.getenv(endpointsVariable)
	switch {
	case f.Endpoint != "":
		return Target{Endpoints: strings.Split(f.Endpoint, ",")}, true, nil
	case f.conn.Given("data-dir"):
		return Target{DataDir: f.dataDir}, true, nil
	case f.Changes && f.conn.Given("endpoints"):
		return t, false, errEmptyEndpoints
	case f.getenv("ETCD_DATA_DIR") != "" || mayBeDataDir(defaultDataDir):
		t.DataDir = cmp.Or(f.getenv("ETCD_DATA_DIR"), defaultDataDir)
		if exported != "" && !f.Changes {
			_, _ = fmt.Fprintf(stderr, "Using the member in %s, not %s. --endpoints chooses another.\n",
				t.DataDir, endpointsVariable)
		}
		return t, true, nil
	case f.conn.Given("endpoints"):
		return t, false, errEmptyEndpoints
	case f.getenv(discoveryVariable) != "":
		return t, false, errors.New("ETCDCTL_DISCOVERY_SRV is not supported: name the members with --endpoints")
	case exported != "":
		return Target{Endpoints: strings.Split(exported, ",")}, false, nil
	case f.getenv(DefaultVariable) != "":
		return Target{Endpoints: []string{f.getenv(DefaultVariable)}, Guessed: true}, false, nil
	}
	return Target{DataDir: defaultDataDir}, true, nil
}

// mayBeDataDir reports whether a member may have run on path. The answer must not depend on whether it runs now, or a
// command would turn to another cluster when the member fails. Its volume may be empty or not mounted then.
func mayBeDataDir(path string) bool {
	info, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist) && (err != nil || !info.Mode().IsRegular())
}

// secure applies the variables and reads the TLS files. The variables may be meant for another cluster than a member
// that is named, so they must not keep the command from reaching it.
func (f *Flags) secure(t *Target, named bool, stderr io.Writer) error {
	given := f.conn
	errVariables := f.conn.ReadVariables(f.getenv)
	onlyVariablesAskForTLS := f.conn.Secure() && !given.Secure()
	t.TLSRequest = f.conn.TLSRequest(t.Endpoints)
	if t.TLSRequest == "" && len(t.Endpoints) == 0 &&
		connflags.TLSRequestIn(strings.Split(f.getenv(endpointsVariable), ",")) != "" {
		t.TLSRequest = endpointsVariable
	}
	var warnings strings.Builder // only about the files that are used in the end
	config, err := f.conn.TLS(&warnings)
	if err = cmp.Or(errVariables, f.conn.Check(), err); err != nil {
		if !named {
			return err
		}
		ignored := err
		given.User, given.Password, given.Token = f.conn.User, f.conn.Password, f.conn.Token
		f.conn = given
		warnings.Reset()
		if config, err = f.conn.TLS(&warnings); err != nil {
			return err
		}
		if err := f.conn.Check(); err != nil {
			return ignored
		}
		if f.usesURLs(*t) {
			_, _ = fmt.Fprintf(stderr, "Ignoring etcdctl's variables for TLS and timeouts: %v\n", ignored)
		}
	}
	if warnings.Len() > 0 && f.usesURLs(*t) {
		_, _ = io.WriteString(stderr, warnings.String())
	}
	t.TLS, t.Flags = config, f.conn.TLSArgs()
	if named && onlyVariablesAskForTLS {
		t.TLSOptional = len(t.Endpoints) == 0
		addSchemes(t.Endpoints, config, stderr)
	} else if config == nil && t.TLSRequest != "" && (f.conn.User != "" || f.conn.Token != "") {
		addSchemes(t.Endpoints, nil, stderr)
	}
	return nil
}

// addSchemes completes the endpoints that have no scheme. One gets http if it responds only without TLS. Nothing
// authenticates that response, so it does not entitle the endpoint to credentials.
func addSchemes(endpoints []string, config *tls.Config, stderr io.Writer) {
	plain := make([]bool, len(endpoints))
	var probes sync.WaitGroup
	for i, endpoint := range endpoints {
		u, err := connflags.ParseEndpoint(endpoint, true)
		if err != nil || strings.Contains(endpoint, "://") {
			continue
		}
		probes.Go(func() {
			ctx, probe := context.Background(), connflags.Probe{URL: u, TLS: config}
			plain[i] = probe.ServesPlainHTTP(ctx) && !probe.ServesTLS(ctx)
			if plain[i] {
				u.Scheme = "http"
			}
			endpoints[i] = u.String()
		})
	}
	probes.Wait()
	for i, endpoint := range endpoints {
		if plain[i] {
			_, _ = fmt.Fprintf(stderr, "Not using TLS: %s serves plain HTTP. Write https:// to require TLS.\n",
				strings.TrimPrefix(endpoint, "http://"))
		}
	}
}

func readPassword(user string, prompt io.Writer) (string, error) {
	if !terminal.Is(os.Stdin) {
		return "", nil // if the member needs a password, its response says so
	}
	_, errPrompt := fmt.Fprintf(prompt, "Password for %s: ", user)
	password, errRead := terminal.ReadPassword(os.Stdin)
	_, errNewline := fmt.Fprintln(prompt)
	if err := errors.Join(errPrompt, errRead, errNewline); err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return password, nil
}
