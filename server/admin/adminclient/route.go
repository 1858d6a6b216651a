package adminclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"sluice/internal/condition"
	"sluice/internal/connflags"
	"sluice/server/admin"
)

// responseBytesMax bounds a response.
const responseBytesMax = 16 << 20

// UnknownInstance is sent to a member whose process is unknown, so that it is not confused with one that advertises the
// same URL, such as the default. Members that check the header refuse this value, and older members ignore it.
const UnknownInstance = "unknown"

// ErrUnsupported is wrapped by the errors for a member that is etcd, or a Sluice too old for the request.
var ErrUnsupported = errors.New("not supported by this member, which may be etcd or an older Sluice")

// JoiningError is the response of a member that has no data yet. Older commands read it as an admin.Answer.
type JoiningError struct {
	Text      string               `json:"error"`
	Condition *condition.Condition `json:"joining"`
}

func (e JoiningError) Error() string { return e.Text }

// Route is one way to one member.
type Route struct {
	Socket   bool   // it leads to the admin socket
	Instance string // the process that must respond, if any
	Auth     Target // credentials
	// Withheld says why Auth lacks the user's credentials, or is nil. The route still serves if the member needs none.
	Withheld error

	address   string // for messages
	base      string // scheme and host
	transport *http.Transport
	dataDir   *string         // the directory that the member must run on, if any
	probe     connflags.Probe // of a client URL
	guessed   bool            // see Target.Guessed
}

// Secure reports whether the route uses TLS.
func (r *Route) Secure() bool { return strings.HasPrefix(r.base, "https:") }

// Host returns the host and port of a route over a client URL.
func (r *Route) Host() string {
	_, host, _ := strings.Cut(r.base, "://")
	return host
}

// Refusal is a member's own error, with its HTTP status.
type Refusal struct {
	Status int
	Text   string
}

func (r Refusal) Error() string { return r.Text }

// Send makes one request and decodes the response. It follows no redirect, so credentials go nowhere else.
func Send[T any](ctx context.Context, r *Route, method, path string, body []byte) (*T, error) {
	req, err := r.request(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	resp, err := r.transport.RoundTrip(req)
	if err != nil {
		return nil, r.unreachable(ctx, err)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, responseBytesMax))
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return nil, fmt.Errorf("read the response of %s: %w", r.address, err)
	}
	var failure JoiningError
	var out T
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return nil, r.unsupported(ctx, path)
	case resp.StatusCode == http.StatusUnauthorized && r.Withheld != nil:
		return nil, r.Withheld
	case json.Unmarshal(text, &failure) == nil && failure.Condition != nil:
		return nil, failure
	case failure.Text != "":
		return nil, Refusal{resp.StatusCode, failure.Text}
	case resp.StatusCode != http.StatusOK || json.Unmarshal(text, &out) != nil:
		return nil, r.Explain(ctx, fmt.Errorf("%s: unexpected response to %s (%s)", r.address, req.URL.Path, resp.Status))
	case r.Instance != "" && r.Instance != UnknownInstance && resp.Header.Get(admin.InstanceHeader) != r.Instance:
		return nil, fmt.Errorf("%s: the response came from another server than this member", r.address)
	}
	return &out, nil
}

func (r *Route) request(ctx context.Context, method, path string, body []byte) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, r.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if r.dataDir != nil {
		if err := admin.SetDataDir(req, *r.dataDir); err != nil {
			return nil, r.unreachable(ctx, err)
		}
	}
	if r.Instance != "" {
		req.Header.Set(admin.InstanceHeader, r.Instance)
	}
	if r.Auth.Token != "" {
		req.Header.Set("Authorization", "Bearer "+r.Auth.Token)
	} else if r.Auth.User != "" {
		req.SetBasicAuth(r.Auth.User, r.Auth.Password)
	}
	return req, nil
}

func (r *Route) unsupported(ctx context.Context, path string) error {
	path, _, _ = strings.Cut(path, "?")
	err := fmt.Errorf("%s: %s is %w", r.address, path, ErrUnsupported)
	switch {
	case r.Socket:
	case r.probe.URL.Port() == "":
		return r.Explain(ctx, err)
	default:
		if cause := r.probe.Mistake(ctx); cause != "" {
			return fmt.Errorf("%s: %s", r.address, cause)
		}
	}
	return err
}

// unreachable explains a failure to connect.
func (r *Route) unreachable(ctx context.Context, err error) error {
	if r.dataDir != nil {
		return fmt.Errorf("no member is running on %s, unless in a container "+
			"(run this command there, or select a member with --data-dir or --endpoint): %w", r.address, err)
	}
	err = fmt.Errorf("cannot reach %s: %w", r.address, err)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		cancel() // a probe would only wait as long again
	}
	return r.Explain(ctx, err)
}

// Explain adds the likely cause to the failure of a request. It probes the endpoint unless ctx has ended.
func (r *Route) Explain(ctx context.Context, err error) error {
	if r.Socket {
		return err
	}
	if err = r.probe.Explain(ctx, err); r.guessed {
		return fmt.Errorf("%w (this is the default: select a member with --endpoints, %s or --data-dir)",
			err, endpointsVariable)
	}
	return err
}
