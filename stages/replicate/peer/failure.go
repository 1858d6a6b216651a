package peer

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"sluice/stages/replicate/peer/dial"
)

// failureBytesMax bounds the text of a Failure's error, which can quote the peer.
const failureBytesMax = 300

// Failure says why there is no connection to a member.
type Failure struct {
	Cause string // such as "connection refused"
	Error string // the last one; empty during the first attempt
}

var (
	errNoMember = errors.New("the response is not from a member")
	errNoData   = errors.New("member has no data") // the response of one that waits to join
)

// proxiedError is the failure of a request that the environment has sent through a proxy.
type proxiedError struct {
	error
	host string
}

func (e proxiedError) Unwrap() error { return e.error }
func (e proxiedError) Error() string { return e.error.Error() + " (through the proxy " + e.host + ")" }

// withProxy adds the proxy of r, if there is one, to its error.
func withProxy(r *http.Request, err error) error {
	if proxy, _ := http.ProxyFromEnvironment(r); proxy != nil && !dial.Direct(r) {
		return proxiedError{err, proxy.Host}
	}
	return err
}

// describeFailure classifies the last error of a stream, which is nil during the first attempt.
func describeFailure(err error) Failure {
	if err == nil {
		return Failure{Cause: "no response yet"}
	}
	text := err.Error()
	if request, ok := errors.AsType[*url.Error](err); ok {
		text = request.Err.Error() // without the stream's path
	}
	cause := failureCause(err, text)
	if proxied, ok := errors.AsType[proxiedError](err); ok {
		cause += ", through the proxy " + proxied.host + " (see NO_PROXY)"
	}
	return Failure{Cause: cause, Error: strings.ToValidUTF8(text[:min(len(text), failureBytesMax)], "")}
}

func failureCause(err error, text string) string {
	_, lookup := errors.AsType[*net.DNSError](err)
	network, isNetwork := errors.AsType[net.Error](err)
	switch {
	case isRefused(err):
		return "connection refused"
	case lookup:
		return "its host name does not resolve"
	case isNetwork && network.Timeout():
		return "timed out"
	case errors.Is(err, errBarred):
		return "it reports that this member was removed"
	case errors.Is(err, errMismatch) && strings.Contains(text, "cluster"):
		return "it belongs to another cluster"
	case errors.Is(err, errMismatch):
		return "its version is incompatible"
	case errors.Is(err, errNoMember):
		return "another server responds"
	case errors.Is(err, errNoData):
		return "it has no data"
	case errors.Is(err, errRefusal):
		return "it rejects the connection"
	case strings.Contains(text, "certificate"), strings.Contains(text, "x509: "): // TLS alerts have no exported type
		return "a certificate was rejected"
	case strings.Contains(text, "tls: "), strings.Contains(text, "HTTPS client"):
		return "the TLS handshake failed"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "it closed the connection"
	}
	return "the connection failed"
}
