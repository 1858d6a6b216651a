package tune

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"sluice/runtime/settings"
	"sluice/server/admin"
	"sluice/server/admin/adminclient"
)

// change is a request to one member.
type change struct {
	values map[string]string
	// expected has the values from which those were computed. The change fails if another command has got in between.
	expected        map[string]string
	save, confirmed bool
	lasts           time.Duration // 0 for a change without an end
}

func (c change) path() string {
	query := url.Values{}
	for name, value := range c.expected {
		query.Add(admin.IfParameter, name+"="+value)
	}
	if c.confirmed {
		query.Set(admin.ConfirmParameter, "true")
	}
	if c.lasts > 0 {
		query.Set(admin.ForParameter, c.lasts.String())
	}
	encoded := query.Encode()
	if c.save {
		encoded = strings.TrimSuffix(admin.SaveQuery+"&"+encoded, "&")
	}
	return strings.TrimSuffix(admin.Path+"?"+encoded, "?")
}

// Change makes all changes on this member or none, and returns the changed settings. Without any, it checks that the
// member would accept a change.
func (m *Member) Change(ctx context.Context, changes map[string]string) ([]settings.Value, error) {
	if len(changes) == 0 {
		return nil, m.verify(ctx, change{values: map[string]string{}})
	}
	return m.change(ctx, change{values: changes})
}

func (m *Member) change(ctx context.Context, c change) ([]settings.Value, error) {
	response, err := m.send(ctx, http.MethodPut, c)
	switch {
	case err != nil:
		return nil, err
	case c.save && !response.Saved:
		return nil, fmt.Errorf("changed, but not saved: --save is %w", adminclient.ErrUnsupported)
	}
	return response.Settings, nil
}

// verify asks the member whether it would make a change. An older member cannot say, and would ignore a duration.
func (m *Member) verify(ctx context.Context, c change) error {
	_, err := m.send(ctx, http.MethodPost, c)
	switch refusal, _ := errors.AsType[adminclient.Refusal](err); {
	case refusal.Status != http.StatusMethodNotAllowed:
		return err
	case c.lasts > 0:
		return unchanged(fmt.Errorf("--for is %w", adminclient.ErrUnsupported))
	case !m.route.Socket && !m.auth:
		return deniedError{errors.New("its admin socket was not found here, and authentication is disabled: " +
			"run sluice tune --data-dir DIR on its machine, as the user that it runs as")}
	}
	return nil
}

func (m *Member) send(ctx context.Context, method string, c change) (*admin.Answer, error) {
	if m.err != nil {
		return nil, m.err
	}
	body, err := json.Marshal(c.values)
	if err != nil {
		return nil, err
	}
	return adminclient.Send[admin.Answer](ctx, m.route, method, c.path(), body)
}

// deniedError says that this command lacks the access to a member.
type deniedError struct{ error }

func (e deniedError) Unwrap() error { return e.error }

// refuses reports whether err comes from a member that can be reached, and that does not accept the command or its
// credentials.
func refuses(err error) bool {
	_, denied := errors.AsType[deniedError](err)
	_, distrusted := errors.AsType[*tls.CertificateVerificationError](err)
	refusal, _ := errors.AsType[adminclient.Refusal](err)
	alert, _ := errors.AsType[*net.OpError](err)
	return denied || distrusted || errors.Is(err, settings.ErrInvalid) || alert != nil && alert.Op == "remote error" ||
		refusal.Status == http.StatusBadRequest || refusal.Status == http.StatusUnauthorized ||
		refusal.Status == http.StatusForbidden
}
