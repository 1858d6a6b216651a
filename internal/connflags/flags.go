// Package connflags defines the flags with which every command reaches a running cluster, and explains why a connection
// failed. The flags have etcdctl's names and environment variables.
package connflags

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// Aliases maps Sluice's own spellings to etcdctl's.
var Aliases = map[string]string{"endpoint": "endpoints", "token": "auth-jwt-token", "timeout": "command-timeout"}

// Flags are the values of the connection flags. A copy can read variables without changing the original.
type Flags struct {
	Endpoints                       string // separated by commas
	CACert, Cert, Key               string // files
	SkipVerify, InsecureTransport   bool
	User, Password, Token           string
	Timeout, DialTimeout            time.Duration
	KeepAliveTime, KeepAliveTimeout time.Duration

	// Given reports whether the command line has a flag, in any spelling. name is etcdctl's.
	Given func(name string) bool
}

// Define sets the defaults, and returns the flags without their aliases. timeout is the default of --command-timeout.
func (f *Flags) Define(timeout time.Duration, given func(name string) bool) *pflag.FlagSet {
	*f = Flags{InsecureTransport: true, Timeout: timeout, DialTimeout: 5 * time.Second, Given: given}
	return f.bound()
}

// bound returns a flag set that writes to f.
func (f *Flags) bound() *pflag.FlagSet {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.StringVar(&f.Endpoints, "endpoints", f.Endpoints, "comma-separated client `URLs`; also --endpoint")
	fs.StringVar(&f.CACert, "cacert", f.CACert, "CA `file` for verifying the members")
	fs.StringVar(&f.Cert, "cert", f.Cert, "client certificate `file`")
	fs.StringVar(&f.Key, "key", f.Key, "private key `file` for --cert")
	fs.BoolVar(&f.SkipVerify, "insecure-skip-tls-verify", f.SkipVerify, "do not verify the members' certificates")
	fs.BoolVar(&f.InsecureTransport, "insecure-transport", f.InsecureTransport,
		"allow endpoints without a scheme to skip TLS")
	fs.StringVar(&f.User, "user", f.User, "user `name`, or NAME:PASSWORD")
	fs.StringVar(&f.Password, "password", f.Password, "`password` for --user")
	fs.StringVar(&f.Token, "auth-jwt-token", f.Token, "`token` to use instead of --user; also --token")
	fs.DurationVar(&f.Timeout, "command-timeout", f.Timeout, "how long to wait for a response; also --timeout")
	fs.DurationVar(&f.DialTimeout, "dial-timeout", f.DialTimeout, "how long to wait for a connection")
	fs.DurationVar(&f.KeepAliveTime, "keepalive-time", f.KeepAliveTime, "idle time after which a connection is probed")
	fs.DurationVar(&f.KeepAliveTimeout, "keepalive-timeout", f.KeepAliveTimeout, "timeout of that probe")
	return fs
}

// Has reports whether name is a connection flag, in any spelling.
func Has(name string) bool { return Aliases[name] != "" || new(Flags).bound().Lookup(name) != nil }

// Variable returns the environment variable of a flag.
func Variable(name string) string {
	return "ETCDCTL_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// Value returns the value of a flag as text.
func (f *Flags) Value(name string) string { return f.bound().Lookup(name).Value.String() }

// origin returns the flag or variable that a value came from, for messages.
func (f *Flags) origin(name string) string {
	if f.Given(name) {
		return "--" + name
	}
	return Variable(name)
}

// ReadVariables takes the flags that were not given from their variables. It leaves ETCDCTL_ENDPOINTS to the caller,
// because commands differ in when it may choose the cluster.
func (f *Flags) ReadVariables(getenv func(string) string) error {
	var failures []error
	skipped := map[string]bool{
		"endpoints":      true,
		"user":           f.Given("auth-jwt-token"),
		"password":       f.Given("auth-jwt-token") || f.Given("user") && strings.Contains(f.User, ":"),
		"auth-jwt-token": f.Given("user") || getenv(Variable("user")) != "",
	}
	f.bound().VisitAll(func(one *pflag.Flag) {
		value := getenv(Variable(one.Name))
		if value != "" && !f.Given(one.Name) && !skipped[one.Name] && one.Value.Set(value) != nil {
			failures = append(failures, fmt.Errorf("invalid value %q for %s", value, Variable(one.Name)))
		}
	})
	return errors.Join(failures...)
}

// Check returns an error for values that no command can use.
func (f *Flags) Check() error {
	switch {
	case f.Timeout <= 0:
		return fmt.Errorf("%s (--timeout) must be above 0", f.origin("command-timeout"))
	case f.DialTimeout <= 0:
		return fmt.Errorf("%s must be above 0", f.origin("dial-timeout"))
	case (f.Cert == "") != (f.Key == ""):
		return errors.New("--cert and --key must be used together")
	}
	return nil
}
