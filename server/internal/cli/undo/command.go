// Package undo has the commands sluice history and sluice revert. They use only etcd's client API, so they work against
// etcd too.
//
// core.go decides what a revert writes, and does no I/O. cluster.go makes the requests.
package undo

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"sluice/server/internal/adminclient"
	"sluice/server/internal/redact"
)

const (
	exitFailed   = 1
	exitUsage    = 2
	exitKeysLeft = 3
)

// errKeysLeft is the result of a revert that finished without reverting every key that it could have.
var errKeysLeft = errors.New("some keys were not reverted")

// connectionHelp describes the connection flags. Unlike the other commands, these two do not need root.
var connectionHelp = strings.NewReplacer(
	"root credentials", "credentials", "root token", "token", "for the cluster", "for each response",
).Replace(adminclient.FlagsHelp)

// command is sluice history or sluice revert.
type command interface {
	// parse reads the command's own flags, and the connection flags into f.
	parse(f *adminclient.Flags, args, environ []string) error
	run(ctx context.Context, c *cluster, out printer) error
}

// execute runs cmd and returns the exit code.
func execute(cmd command, verb, help string, args, environ []string, stdout, stderr io.Writer) int {
	stderr = redact.Writer(stderr) // errors quote endpoints
	flags := adminclient.Flags{AllMembers: true}
	switch err := cmd.parse(&flags, args, environ); {
	case errors.Is(err, flag.ErrHelp):
		_, _ = io.WriteString(stdout, help+connectionHelp)
		return 0
	case err != nil:
		_, _ = fmt.Fprintf(stderr, "sluice %s: %v; see sluice %[1]s --help\n", verb, err)
		return exitUsage
	}
	target, err := flags.Target(stderr) // before signals are caught, so that they end a password prompt
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // a second signal ends the process
		var c *cluster
		if c, err = connect(ctx, target, flags.Timeout); err == nil {
			defer c.close()
			err = cmd.run(ctx, c, newPrinter(stdout, flags.Output == "json"))
		}
	}
	if err == nil {
		return 0
	}
	_, _ = fmt.Fprintf(stderr, "sluice %s: %v\n", verb, err)
	if errors.Is(err, errKeysLeft) {
		return exitKeysLeft
	}
	return exitFailed
}

// parseKey reads a key or a prefix, which may be quoted as in the output.
func parseKey(text string) (string, error) {
	if !strings.HasPrefix(text, `"`) {
		return text, nil
	}
	key, err := strconv.Unquote(text)
	if err != nil {
		return "", fmt.Errorf("%s starts with a quote, but is not a valid quoted string", text)
	}
	return key, nil
}

// revisionFlag adds a flag that takes a revision. The revision stays 0 if the flag is absent.
func revisionFlag(flags *flag.FlagSet, name string, revision *int64) {
	flags.Func(name, "", func(text string) (err error) {
		if *revision, err = strconv.ParseInt(text, 10, 64); err != nil || *revision < 1 {
			return errors.New("a revision is a number from 1 up")
		}
		return nil
	})
}

// span is a single key, or the keys in [key, end), as in a range request.
type span struct{ key, end []byte }

func prefixSpan(prefix string) span {
	s := span{key: []byte(prefix), end: []byte{0}} // this end means no upper bound
	if prefix == "" {
		s.key = []byte{0}
	}
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			s.end = append([]byte(prefix[:i]), prefix[i]+1)
			break
		}
	}
	return s
}
