package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"sluice/internal/calls"
	"sluice/internal/httpmethod"
	"sluice/runtime/settings"
	"sluice/server/access/browser"
	"sluice/server/access/caller"
	"sluice/server/access/privilege/hide"
	"sluice/server/report"
)

// Path is where the settings are.
const Path = "/admin/settings"

// ClusterPath is where the cluster's members and their meters are. It is read-only, under the same rules as Path.
const ClusterPath = "/admin/cluster"

// TopPath and IncidentsPath are where the load by client and the incident history are. They are read-only, under the
// same rules as Path.
const (
	TopPath       = "/admin/top"
	IncidentsPath = "/admin/incidents"
)

// SaveQuery in a PUT to Path also saves the changes, so that they last across restarts.
const SaveQuery = "save=true"

// InstanceHeader carries Config.Instance in responses. In a request it makes any other process refuse the request.
const InstanceHeader = "Sluice-Instance"

// bodyMax bounds a request's body.
const bodyMax = 64 << 10

// UsagePath is where the usage by prefix is, with the parameters prefix, depth and limit. It is read-only, under the
// same rules as Path. The response contains key names, so it is served on no metrics or peer URL.
const UsagePath = "/admin/usage"

// Config of the handlers.
type Config struct {
	Registry *settings.Registry
	// AuthEnabled says whether users are checked.
	AuthEnabled func() bool
	// CheckToken and CheckPassword return nil if the caller is root. An error's text is what the caller is shown.
	CheckToken    func(ctx context.Context, token string) error
	CheckPassword func(ctx context.Context, name, password string) error
	Logger        *zap.Logger

	// The remaining fields are optional.
	Instance func() string                     // identifies this process; see Instance
	Cluster  func(ctx context.Context) Cluster // serves ClusterPath
	Save     func(names []string) error        // makes the current values of these settings last across restarts
	Forget   func(names []string) error        // removes the saved values of these settings
	Describe func(values []settings.Value)     // fills in Value.Restart
	// Queries serve TopPath, IncidentsPath and UsagePath.
	Queries map[string]http.Handler
	// ArchiveBase serves ArchiveBasePath.
	ArchiveBase func(ctx context.Context) (index uint64, err error)
	// CheckCertificate returns nil if the client certificate of the request with this context identifies root. It is
	// called only for a request without a token or password.
	CheckCertificate func(ctx context.Context) error
}

// Answer is the body of an answer: the settings, or why there are none.
type Answer struct {
	Settings []settings.Value `json:"settings,omitempty"`
	Saved    bool             `json:"saved,omitempty"` // confirms SaveQuery, which older members ignore
	Error    string           `json:"error,omitempty"`
}

// Cluster is the body of a response at ClusterPath.
type Cluster struct {
	report.Report
	ClientURLs map[string][]string `json:"client_urls"` // by member ID
	Auth       bool                `json:"auth_enabled"`
}

// Local serves the socket: whoever can open it may change everything.
func Local(cfg Config) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if browser.Foreign(r) {
			refuse(w, http.StatusForbidden, errForeign)
			return
		}
		cfg.serve(w, r, "socket "+callerOf(r.Context()))
	})
}

// Remote serves the client URLs. Root may change settings, and without authentication so may a client with a verified
// certificate.
func Remote(cfg Config) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if browser.Foreign(r) {
			refuse(w, http.StatusForbidden, errForeign)
			return
		}
		by := "client " + r.RemoteAddr
		if cfg.AuthEnabled() {
			ctx, identified := caller.Track(r.Context())
			if err := cfg.root(r.WithContext(ctx)); err != nil {
				cfg.Logger.Warn("refused a request for the settings", zap.String("remote-addr", r.RemoteAddr), zap.Error(err))
				if r.Header.Get("Sec-Fetch-Mode") != "cors" { // the page has a login of its own, and wants no dialog
					w.Header().Set("WWW-Authenticate", `Basic realm="sluice"`)
				}
				refuse(w, http.StatusUnauthorized, err)
				return
			}
			by = calls.Client{User: cmp.Or(identified(), "root"), Host: r.RemoteAddr}.String()
		} else if name, verified := caller.CertificateName(caller.WithTLS(r.Context(), r.TLS)); verified {
			by = calls.Client{Certificate: name, Host: r.RemoteAddr}.String() // it could remove members too
		} else if r.Method == http.MethodPut && r.URL.Path == ArchiveBasePath {
			refuse(w, http.StatusForbidden, errBaseSocketOnly)
			return
		} else if r.Method == http.MethodPut || r.URL.Path == Path && r.Method == http.MethodPost ||
			r.Method == http.MethodDelete && cfg.Forget != nil {
			refuse(w, http.StatusForbidden, errSocketOnly)
			return
		}
		cfg.serve(w, r, by)
	})
}

var (
	errForeign    = errors.New("cross-origin requests are not allowed")
	errSocketOnly = errors.New("authentication is disabled, so settings can only be changed over the socket, or with a " +
		"client certificate that the member verifies: run sluice tune on the member's machine, with --data-dir or --cluster")
	errOtherInstance = errors.New("the request was meant for another member")
	errNoToken       = errors.New("authentication is enabled: root's token, or name and password, is required " +
		"(with --client-cert-auth, root's certificate also works)")
)

func (cfg Config) root(r *http.Request) error {
	if name, password, ok := r.BasicAuth(); ok {
		return cfg.CheckPassword(r.Context(), name, password)
	}
	token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	if token != "" {
		return cfg.CheckToken(r.Context(), token)
	}
	if cfg.CheckCertificate == nil || cfg.CheckCertificate(r.Context()) != nil {
		return errNoToken
	}
	return nil
}

func (cfg Config) serve(w http.ResponseWriter, r *http.Request, by string) {
	instance := ""
	if cfg.Instance != nil {
		instance = cfg.Instance()
		w.Header().Set(InstanceHeader, instance)
	}
	if want := r.Header.Get(InstanceHeader); want != "" && want != instance {
		refuse(w, http.StatusMisdirectedRequest, errOtherInstance)
		return
	}
	if r.URL.Path == ClusterPath && cfg.Cluster != nil {
		cfg.serveCluster(w, r)
		return
	}
	if query := cfg.Queries[r.URL.Path]; query != nil {
		if httpmethod.Only(http.MethodGet, w, r) {
			setHeaders(w)
			query.ServeHTTP(w, r)
		}
		return
	}
	if r.URL.Path == ArchiveBasePath && cfg.ArchiveBase != nil {
		cfg.serveArchiveBase(w, r, by)
		return
	}
	switch {
	case r.Method == http.MethodGet:
		answer(w, http.StatusOK, Answer{Settings: hide.Settings(r.Context(), cfg.described(cfg.Registry.List()))})
	case r.Method == http.MethodPut, r.Method == http.MethodPost && r.URL.Path == Path:
		cfg.change(w, r, by)
	case r.Method == http.MethodDelete && cfg.Forget != nil:
		cfg.forget(w, r, by)
	default:
		allowed := "GET, PUT, POST"
		if cfg.Forget != nil {
			allowed += ", DELETE"
		}
		w.Header().Set("Allow", allowed)
		refuse(w, http.StatusMethodNotAllowed, errors.New("use GET to list the settings or PUT to change them"))
	}
}

// change makes the changes before it saves them, so that a member with a full disk can still be tuned. A POST only
// checks them.
func (cfg Config) change(w http.ResponseWriter, r *http.Request, by string) {
	changes, err := read(http.MaxBytesReader(w, r.Body, bodyMax))
	if err != nil {
		refuse(w, http.StatusBadRequest, err)
		return
	}
	var names []string
	for _, c := range changes {
		names = append(names, c.Name)
	}
	cfg.auditSettings(r, names)
	save := slices.Contains(strings.Split(r.URL.RawQuery, "&"), SaveQuery) && cfg.Save != nil
	request, err := conditions(r, save)
	request.Changes, request.By = changes, by
	var changed []settings.Value
	if err == nil && r.Method == http.MethodPost {
		err, save = cfg.Registry.Verify(request), false
	} else if err == nil {
		changed, err = cfg.Registry.Apply(request)
	}
	if err != nil {
		refuse(w, http.StatusBadRequest, err)
		return
	}
	if save {
		if err := cfg.Save(names); err != nil {
			refuse(w, http.StatusInternalServerError, fmt.Errorf("changed, but not saved: %w", err))
			return
		}
		cfg.Logger.Info("settings saved", zap.Strings("settings", names), zap.String("by", by))
	}
	answer(w, http.StatusOK, Answer{Settings: cfg.described(changed), Saved: save})
}

func (cfg Config) serveCluster(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		w.Header().Set("Allow", http.MethodGet)
		refuse(w, http.StatusMethodNotAllowed, errors.New(ClusterPath+" is read-only"))
		return
	}
	setHeaders(w)
	_ = json.NewEncoder(w).Encode(cfg.Cluster(r.Context())) // fails only if the caller has left
}

// read decodes {"name": value, ...}; a value is a string or a number.
func read(body io.Reader) ([]settings.Change, error) {
	d := json.NewDecoder(body)
	d.UseNumber()
	var fields map[string]any
	if err := d.Decode(&fields); err != nil {
		return nil, fmt.Errorf(`want an object {"name": "value", ...}: %w`, err)
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("unexpected data after the JSON object")
	}
	changes := make([]settings.Change, 0, len(fields))
	for name, value := range fields {
		switch v := value.(type) {
		case string:
			changes = append(changes, settings.Change{Name: name, Value: v})
		case json.Number:
			changes = append(changes, settings.Change{Name: name, Value: v.String()})
		default:
			return nil, fmt.Errorf("%s: want a string or a number", name)
		}
	}
	slices.SortFunc(changes, func(a, b settings.Change) int { return strings.Compare(a.Name, b.Name) })
	return changes, nil
}

func refuse(w http.ResponseWriter, code int, err error) { answer(w, code, Answer{Error: err.Error()}) }

func setHeaders(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
}

func answer(w http.ResponseWriter, code int, a Answer) {
	setHeaders(w)
	w.WriteHeader(code)
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	_ = e.Encode(a) // a caller that has left needs no answer
}
