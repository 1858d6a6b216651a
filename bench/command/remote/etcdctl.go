package remote

import (
	"slices"
	"strings"

	"sluice/internal/connflags"
)

// etcdctlWords returns the start of a shell command with which etcdctl reaches the same cluster from the same shell. It
// contains no secret: etcdctl prompts for the password.
func (o *Options) etcdctlWords(getenv func(string) string) []string {
	var assignments, arguments []string
	add := func(name, value string) {
		if getenv(connflags.Variable(name)) != "" { // etcdctl refuses a flag whose variable is set
			assignments = append(assignments, connflags.Variable(name)+"="+value)
		} else {
			arguments = append(arguments, "--"+name+"="+value)
		}
	}
	add("endpoints", strings.Join(o.Endpoints, ","))
	for _, name := range []string{"cacert", "cert", "key", "insecure-skip-tls-verify"} {
		if o.conn.Given(name) {
			add(name, o.conn.Value(name))
		}
	}
	if o.conn.Given("user") {
		add("user", o.Auth.Username)
	}
	return slices.Concat(assignments, []string{"etcdctl"}, arguments)
}
