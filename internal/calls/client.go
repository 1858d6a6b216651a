package calls

import (
	"cmp"
	"strings"

	"sluice/internal/text"
)

// certificateMark precedes the name of a certificate where a user's name is expected.
const certificateMark = "CN="

// Client identifies who makes a call. Everything that names a client uses this type, so that all name it alike.
type Client struct {
	User        string // empty without authentication
	Certificate string // the common name of its certificate, if it has one
	Host        string // its IP address, which may have a port
}

// Name returns the user, or else the certificate, as in "CN=vault". It is empty if the client has neither.
func (c Client) Name() string {
	if c.User != "" || c.Certificate == "" {
		return c.User
	}
	return certificateMark + c.Certificate
}

// AppendName appends the result of Name, shortened if it is very long.
func (c Client) AppendName(b []byte) []byte {
	if c.User == "" && c.Certificate != "" {
		b = append(b, certificateMark...)
	}
	return append(b, text.Clip(cmp.Or(c.User, c.Certificate))...)
}

// Named is the reverse of Name.
func Named(name, host string) Client {
	if certificate, is := strings.CutPrefix(name, certificateMark); is {
		return Client{Certificate: certificate, Host: host}
	}
	return Client{User: name, Host: host}
}

// String describes the client within a sentence, as in "the user app at 10.0.0.9".
func (c Client) String() string {
	name := text.Clip(c.Name())
	if c.User != "" {
		name = "the user " + name
	}
	if name != "" && c.Host != "" {
		name += " at "
	}
	return text.Printable(cmp.Or(name+c.Host, "a local client"))
}
