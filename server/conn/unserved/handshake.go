package unserved

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"

	"sluice/internal/calls"
)

// HandshakeReason returns the reason for a server's handshake error. It is empty for a connection that was only closed
// or left silent, as by a port probe. Most errors of crypto/tls have no type, so it goes by their texts.
func HandshakeReason(err error) calls.Reason {
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		if slices.Contains([]string{"PRI *", "POST "}, string(header.RecordHeader[:])) {
			return calls.WrongScheme
		}
		return "" // neither gRPC nor the JSON API
	}
	text := err.Error()
	aboutCertificate := strings.Contains(text, "certificate") || strings.Contains(text, "revocation")
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	// OpenSSL does not encrypt its alert in TLS 1.3, so that one fails to decrypt.
	case op != nil && (aboutCertificate || strings.HasSuffix(text, "bad record MAC")):
		return calls.DistrustedMember
	case strings.HasPrefix(text, "tls: client didn't provide a certificate"):
		return calls.NoCertificate
	case aboutCertificate:
		return calls.BadCertificate
	case strings.Contains(text, "tls: "):
		return calls.Handshake
	}
	return ""
}
