package connflags

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
)

// TLSRequest names the flag, variable or endpoint by which the user has asked for TLS. It is empty if nothing has.
type TLSRequest string

// TLSRequest returns what asks for TLS among the values and the endpoints. A value counts even if it is unusable.
func (f *Flags) TLSRequest(endpoints []string) TLSRequest {
	for _, name := range []string{"cacert", "cert", "key"} {
		if f.Value(name) != "" {
			return TLSRequest(f.origin(name))
		}
	}
	switch {
	case f.SkipVerify:
		return TLSRequest(f.origin("insecure-skip-tls-verify"))
	case !f.InsecureTransport:
		return TLSRequest(f.origin("insecure-transport") + "=false")
	}
	return TLSRequestIn(endpoints)
}

// TLSRequestIn returns the first of the endpoints that has the scheme https.
func TLSRequestIn(endpoints []string) TLSRequest {
	for _, endpoint := range endpoints {
		if u, err := ParseEndpoint(endpoint, false); err == nil && u.Scheme == "https" {
			return TLSRequest("the endpoint " + u.String())
		}
	}
	return ""
}

// CheckCredentials decides whether a password or token may be sent to a URL, and returns the reason if not. Whatever
// sends one asks here first, wherever the URL came from, and follows no redirect.
func (r TLSRequest) CheckCredentials(to *url.URL) error {
	if r == "" || strings.EqualFold(to.Scheme, "https") {
		return nil
	}
	return fmt.Errorf("refusing to send credentials over plain HTTP to %s, because %s asks for TLS", to.Host, r)
}

// ChoosesPlainHTTP reports whether the endpoints explicitly turn TLS off for etcd's Go client. In the commands that
// etcd has too, this overrides the TLS flags, so a failure of CheckEtcdClient is then only a warning.
func ChoosesPlainHTTP(endpoints []string) bool {
	if len(endpoints) == 0 {
		return false
	}
	first, err := ParseEndpoint(endpoints[0], true)
	return err == nil && first.Scheme == "http"
}

// PlainHTTPWarning is the log message for that case.
const PlainHTTPWarning = "the first endpoint begins with http://, so passwords and tokens are sent without TLS"

// CheckEtcdClient is CheckCredentials for etcd's Go client, which decides on TLS for all endpoints by the first. setting
// names what has given the client a TLS configuration, and is empty without one.
func CheckEtcdClient(endpoints []string, setting TLSRequest) error {
	if len(endpoints) == 0 {
		return nil
	}
	first, err := ParseEndpoint(endpoints[0], setting != "")
	if err != nil { // a Unix socket, or a mistake that the client reports
		plain := strings.HasPrefix(strings.ToLower(endpoints[0]), "http:")
		if setting != "" && !plain || strings.HasPrefix(endpoints[0], "unixs:") {
			return nil
		}
		first = &url.URL{Scheme: "http", Host: strings.Join(endpoints, ",")}
	}
	return cmp.Or(setting, TLSRequestIn(endpoints)).CheckCredentials(first)
}
