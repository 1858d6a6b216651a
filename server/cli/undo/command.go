// Package undo has the commands sluice history and sluice revert. They use only etcd's client API, so they work against
// etcd too.
//
// core.go and package kubernetes decide what a revert writes, and do no I/O. cluster.go and watch.go make the requests,
// and source.go and past.go read archives and files.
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
	"time"

	"sluice/internal/help"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/timeparse"
)

const exitKeysLeft = 3

// errKeysLeft is the result of a revert that finished without reverting every key that it could have.
var errKeysLeft = errors.New("some keys were not reverted")

// command is sluice history or sluice revert.
type command interface {
	// parse reads the command's own flags, and the connection flags into f.
	parse(f *adminclient.Flags, args, environ []string) error
	// offline reports whether the command needs no cluster. If so, run gets none.
	offline() bool
	run(ctx context.Context, c *cluster, out printer) error
}

// execute runs cmd and returns the exit code.
func execute(cmd command, verb string, page help.Page, args, environ []string, stdout, stderr io.Writer) int {
	flags := adminclient.Flags{AllMembers: true}
	err := cmd.parse(&flags, args, environ)
	status := adminclient.Execute(verb, page, err, stdout, stderr, func(stderr io.Writer) error {
		err = run(cmd, &flags, stdout, stderr)
		return err
	})
	if errors.Is(err, errKeysLeft) {
		return exitKeysLeft
	}
	return status
}

func run(cmd command, flags *adminclient.Flags, stdout, stderr io.Writer) (err error) {
	var target adminclient.Target
	if !cmd.offline() { // before signals are caught, so that they end a password prompt
		if target, err = flags.Target(stderr); err != nil {
			return err
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	var c *cluster
	if !cmd.offline() {
		if c, err = connect(ctx, target, flags.Timeout, stderr); err != nil {
			return err
		}
		defer c.close()
	}
	return cmd.run(ctx, c, newPrinter(stdout, flags.Output == "json"))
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

// parseSingleKey reads a key, which cannot be empty.
func parseSingleKey(text string) (span, error) {
	key, err := parseKey(text)
	if err == nil && key == "" {
		err = errors.New("the key is empty")
	}
	return span{key: []byte(key)}, err
}

// timeFlag adds a flag that takes a time, or a duration that is counted back from now.
func timeFlag(flags *flag.FlagSet, name string, t *time.Time) {
	flags.Func(name, "", func(text string) (err error) {
		*t, err = timeparse.Time(text, time.Now())
		if err == nil && t.IsZero() { // which stands for an absent flag
			return errors.New("that is too long ago")
		}
		return err
	})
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
