package calls

import "strings"

// Reason says why an attempt was rejected or refused. It is always a constant of this file, because an error's text can
// quote a client.
type Reason string

// The reasons that other packages name. errorTexts has further ones.
const (
	NoCertificate        Reason = "no client certificate"
	BadCertificate       Reason = "client certificate not accepted"
	DistrustedMember     Reason = "client does not accept the member's certificate"
	WrongScheme          Reason = "http and https mixed up"
	Handshake            Reason = "TLS handshake failed"
	Protocol             Reason = "connection closed for too many pings or another breach of HTTP/2"
	Host                 Reason = "host or origin not allowed"
	CertificateOnGateway Reason = "certificate with a common name on the JSON API"
	WrongPassword        Reason = "wrong user name or password"
	Malformed            Reason = "malformed request"
	UnknownMethod        Reason = "unknown method"
	TooLarge             Reason = "request too large"
	Compacted            Reason = "revision compacted"
	LeaseNotFound        Reason = "lease not found"
	Diverted             Reason = "sent to another member"
	ReadLimit            Reason = "timed out under a rule that limits reads"
	Invalid              Reason = "invalid request"
	Other                Reason = "other error"
)

// errorTexts has the beginnings of the errors for each reason, without the prefix "etcdserver: ".
var errorTexts = []struct {
	reason   Reason
	prefixes []string
}{
	{"permission denied", []string{"permission denied"}},
	{WrongPassword, []string{"authentication failed", "auth: authentication failed"}},
	{"not logged in", []string{"user name is empty"}},
	{"token invalid or expired", []string{"invalid auth token", "revision of auth store is old"}},
	{"login while authentication is off", []string{"authentication is not enabled"}},
	{TooLarge, []string{"request is too large", "too many operations", "grpc: received message"}},
	{"response too large", []string{"grpc: trying to send message larger"}},
	{"too many requests", []string{"too many requests"}},
	{"database space exceeded", []string{"mvcc: database space exceeded"}},
	{"not enough space on the volume", []string{"not enough space"}},
	{"lease already exists", []string{"lease already exists"}},
	{"membership change refused", []string{
		"unhealthy cluster", "re-configuration failed", "can only promote", "too many learner", "member ID already exist",
		"member not found", "Peer URLs already exists", "bad leader transferee",
	}},
	{"prefix quota exceeded", []string{"prefix quota exceeded"}},
	{Compacted, []string{"mvcc: required revision has been compacted"}},
	{"revision in the future", []string{"mvcc: required revision is a future revision"}},
	{LeaseNotFound, []string{"requested lease not found", "mutex: session is expired"}},
	{"not served by a learner", []string{"rpc not supported for learner"}},
	{"election not won", []string{"election: "}},
	{Malformed, []string{"grpc: error unmarshalling", "grpc: failed to unmarshal"}},
	{UnknownMethod, []string{"unknown method", "unknown service", "malformed method name"}},
}

// ReasonOf returns the reason for the message of an error, or "" if it has none of its own.
func ReasonOf(message string) Reason {
	if strings.HasPrefix(message, "rpc error: ") { // the form of a watcher's cancel reason
		_, message, _ = strings.Cut(message, " desc = ")
	}
	message = strings.TrimPrefix(message, "etcdserver: ")
	if strings.HasPrefix(message, "defragment ") { // the cause follows the file's path
		message = message[max(0, strings.Index(message, "not enough space")):]
	}
	for _, row := range errorTexts {
		for _, prefix := range row.prefixes {
			if strings.HasPrefix(message, prefix) {
				return row.reason
			}
		}
	}
	return ""
}
