// Package undo has the commands sluice history and sluice revert. They use only etcd's client API, so they work against
// etcd too.
//
// core.go and package kubernetes decide what a revert writes, and do no I/O. cluster.go and watch.go make the requests,
// and source.go and past.go read archives and files.
package undo

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/server/admin/adminclient"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/timeparse"
)

// errKeysLeft is the result of a revert that finished without reverting every key that it could have.
var errKeysLeft = cmdline.Exit{Code: 3, Err: errors.New("some keys were not reverted")}

// command is sluice history or sluice revert.
type command interface {
	// offline reports whether the command needs no cluster. If so, run gets none.
	offline() bool
	run(ctx context.Context, c *cluster, out printer) error
}

// execute connects to the cluster that flags name, and runs action.
func execute(cmd *cobra.Command, flags *adminclient.Flags, action command) (err error) {
	var target adminclient.Target
	if !action.offline() { // before signals are caught, so that they end a password prompt
		if target, err = flags.Target(cmd.ErrOrStderr()); err != nil {
			return err
		}
	}
	ctx, stop := cmdline.Interruptible(cmd.Context())
	defer stop()
	var c *cluster
	if !action.offline() {
		if c, err = connect(ctx, target, flags.Timeout, cmd.ErrOrStderr()); err != nil {
			return err
		}
		defer c.close()
	}
	return action.run(ctx, c, newPrinter(cmd.OutOrStdout(), flags.Output == adminclient.JSON))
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
func timeFlag(flags *pflag.FlagSet, t *time.Time, name, usage string) {
	flags.Func(name, usage, func(text string) (err error) {
		*t, err = timeparse.Time(text, time.Now())
		if err == nil && t.IsZero() { // which stands for an absent flag
			return errors.New("that is too long ago")
		}
		return err
	})
}

// revisionFlag adds a flag that takes a revision. The revision stays 0 if the flag is absent.
func revisionFlag(flags *pflag.FlagSet, revision *int64, name, usage string) {
	flags.Func(name, usage, func(text string) (err error) {
		if *revision, err = strconv.ParseInt(text, 10, 64); err != nil || *revision < 1 {
			return errors.New("a revision is a number from 1 up")
		}
		return nil
	})
}
