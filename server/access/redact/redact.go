// Package redact removes secrets from settings, command lines and log lines before they are shown.
package redact

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strings"

	"sluice/runtime/settings"
)

// Hidden replaces a secret.
const Hidden = "***"

var (
	// privateKey matches a key that was pasted where a file name belongs.
	privateKey = regexp.MustCompile(`-----BEGIN[A-Z ]* PRIVATE KEY-----(?:[\w+/=\s-]|\\+[nr])*`)
	userinfo   = regexp.MustCompile(`://[^/\s"]*@`)
	// bareUserinfo needs a port, to tell user:password@host:port from a key such as user:name@example.com.
	bareUserinfo = regexp.MustCompile(`(^|\\.|[^\\\w])[\w.%~-]+:[^/\s"\\]+@([\w.:\[\]-]+:\d)`)
	secretName   = regexp.MustCompile(`(?i)pass|secret|token|credential|user|api.?key`)
)

// Text hides private keys and the credentials of well-formed URLs in arbitrary text. JSON stays valid.
func Text(text string) string {
	if strings.Contains(text, "PRIVATE KEY") {
		text = privateKey.ReplaceAllString(text, Hidden)
	}
	if strings.Contains(text, "@") {
		text = userinfo.ReplaceAllString(text, "://"+Hidden+"@")
		text = bareUserinfo.ReplaceAllString(text, "${1}"+Hidden+"@$2")
	}
	return text
}

// Writer returns a writer that applies Text. Each Write must hold whole lines.
func Writer(w io.Writer) io.Writer { return writer{w} }

type writer struct{ next io.Writer }

func (w writer) Write(p []byte) (int, error) {
	if bytes.IndexByte(p, '@') < 0 && !bytes.Contains(p, []byte("PRIVATE KEY")) {
		return w.next.Write(p)
	}
	if _, err := io.WriteString(w.next, Text(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Value returns the value of a flag without its secrets. The value may be malformed. A flag that is not in the
// settings table, such as one of a subcommand or of an embedding program, is judged by its name.
func Value(name, value string) string {
	s, known := settings.Lookup(name)
	switch {
	case value == "":
		return ""
	case s.Secret, !known && secretName.MatchString(name), strings.Contains(value, "PRIVATE KEY-----"):
		return Hidden
	case name == "auth-token":
		return tokenOptions(value)
	case strings.TrimPrefix(name, "experimental-") == "distributed-tracing-address":
		if address, _, hasQuery := strings.Cut(value, "?"); hasQuery && !strings.Contains(value[len(address):], "@") {
			value = address + "?" + Hidden
		}
		return addresses(value)
	case s.Type == settings.URLList, s.Type == settings.OriginList, name == "initial-cluster",
		strings.HasSuffix(name, "endpoints"), name == "archive-url", name == "archive-endpoint",
		name == "initial-restore":
		return addresses(value)
	}
	return Text(value)
}

// addresses hides the credentials in a list of addresses. A password may contain unescaped commas, slashes and spaces,
// so everything from a scheme to the last @ before the next scheme is hidden.
func addresses(list string) string {
	parts := strings.Split(list, "://")
	for i, part := range parts {
		at := strings.LastIndex(part, "@")
		if at >= 0 && (i > 0 || strings.Contains(part[:at], ":")) { // a member's name may contain @
			parts[i] = Hidden + part[at:]
		}
	}
	return strings.Join(parts, "://")
}

// tokenOptions keeps only the parts of --auth-token that are known not to be secrets.
func tokenOptions(value string) string {
	options := strings.Split(value, ",")
	for i, option := range options {
		name, _, hasValue := strings.Cut(option, "=")
		switch {
		case slices.Contains([]string{"", "simple", "jwt", "sign-method", "ttl", "pub-key", "priv-key"}, name):
		case hasValue && i > 0:
			options[i] = name + "=" + Hidden
		default:
			options[i] = Hidden
		}
	}
	return strings.Join(options, ",")
}

// Args returns a command line without its secrets. It may be one that does not parse.
func Args(args []string) []string {
	shown := make([]string, len(args))
	owner := "" // the flag whose value the next argument may be
	for i, arg := range args {
		flag, value, _ := strings.Cut(arg, "=")
		name, isFlag := strings.TrimLeft(flag, "-"), strings.HasPrefix(arg, "-")
		s, _ := settings.Lookup(owner)
		_, known := settings.Lookup(name)
		switch {
		case !isFlag, s.Secret && !known: // a password may start with a dash
			shown[i], owner = Value(owner, arg), ""
		case value == "": // "--password= x" is a common slip
			shown[i], owner = arg, name
		default:
			shown[i], owner = flag+"="+Value(name, value), ""
		}
	}
	return shown
}
