package tune

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"sluice/runtime/settings"
	"sluice/server/admin"
)

// answerMax bounds an answer.
const answerMax = 4 << 20

// call makes the changes, if there are any, and returns the settings to choose from: those that were changed, or with
// names to show besides, all.
func (o *options) call(ctx context.Context) ([]settings.Value, error) {
	client, base, err := o.client()
	if err != nil {
		return nil, err
	}
	defer client.CloseIdleConnections()
	if len(o.changes) > 0 {
		body, err := json.Marshal(o.changes)
		if err != nil {
			return nil, err
		}
		changed, err := o.send(ctx, client, http.MethodPut, base, body)
		if err != nil || len(o.names) == 0 {
			return changed, err
		}
	}
	return o.send(ctx, client, http.MethodGet, base, nil)
}

// client is the way to the member.
func (o *options) client() (*http.Client, string, error) {
	if o.endpoint == "" {
		return &http.Client{Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return admin.Dial(ctx, o.dataDir) },
		}}, "http://localhost", nil
	}
	endpoint := o.endpoint
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, "", fmt.Errorf("--endpoint %q is no URL such as https://host:2379", o.endpoint)
	}
	secure := &tls.Config{InsecureSkipVerify: o.insecure} //nolint:gosec // the caller asked for it
	if o.caFile != "" {
		pem, err := os.ReadFile(o.caFile)
		if err != nil {
			return nil, "", fmt.Errorf("read --cacert: %w", err)
		}
		secure.RootCAs = x509.NewCertPool()
		if !secure.RootCAs.AppendCertsFromPEM(pem) {
			return nil, "", fmt.Errorf("--cacert %s holds no certificate", o.caFile)
		}
	}
	if o.certFile != "" {
		cert, err := tls.LoadX509KeyPair(o.certFile, o.keyFile)
		if err != nil {
			return nil, "", fmt.Errorf("read --cert and --key: %w", err)
		}
		secure.Certificates = []tls.Certificate{cert}
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: secure}}, u.Scheme + "://" + u.Host, nil
}

func (o *options) send(
	ctx context.Context, client *http.Client, method, base string, body []byte,
) ([]settings.Value, error) {
	req, err := http.NewRequestWithContext(ctx, method, base+admin.Path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if o.endpoint == "" {
		if err := admin.SetDataDir(req, o.dataDir); err != nil {
			return nil, o.unreachable(err)
		}
	}
	if name, password, _ := strings.Cut(o.user, ":"); o.user != "" {
		req.SetBasicAuth(name, password)
	}
	if o.token != "" {
		req.Header.Set("Authorization", "Bearer "+o.token)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, o.unreachable(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, answerMax))
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	var answer admin.Answer
	if err := json.Unmarshal(text, &answer); err != nil {
		return nil, fmt.Errorf("the member at %s has no settings to show: it answers %s", base, resp.Status)
	}
	if answer.Error != "" {
		return nil, errors.New(answer.Error)
	}
	return answer.Settings, nil
}

// unreachable says what can be done about a member that does not answer.
func (o *options) unreachable(err error) error {
	var cause *url.Error
	if errors.As(err, &cause) {
		err = cause.Err
	}
	if o.endpoint != "" {
		return fmt.Errorf("%s does not answer: %w", o.endpoint, err)
	}
	return fmt.Errorf("no member runs on %s, or it has no socket (see its log); name one by --data-dir or --endpoint: %w",
		filepath.Join(o.dataDir, admin.SocketName), err)
}
