// Package flags parses the command lines of the benchmark commands and prints their help.
package flags

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice/bench/launch"
	"sluice/bench/report/term"
	"sluice/internal/help"
	"sluice/internal/mailboxes"
)

// Set is the flags of one command. Flags take one dash or two.
type Set struct {
	*flag.FlagSet
	Commands []help.Entry // for the help
	usage    string
}

// New returns an empty set. name is the command as typed, and usage is the help text above the flags.
func New(name, usage string) *Set {
	f := flag.NewFlagSet(name, flag.ContinueOnError)
	f.SetOutput(io.Discard)
	return &Set{FlagSet: f, usage: usage}
}

// Read parses args, which must all be flags. For -h it writes the help to out and returns flag.ErrHelp.
func (s *Set) Read(args []string, out io.Writer) error {
	err := s.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		if _, writeErr := io.WriteString(out, help.Format(s.Describe(), s.Commands)); writeErr != nil {
			return writeErr
		}
		return err
	}
	if err == nil && s.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q", s.Arg(0))
	}
	if err != nil {
		return Invalid(fmt.Errorf("%w\nSee '%s --help'", err, s.Name()))
	}
	return nil
}

// UsageError is a mistake on the command line, for which the exit status is 2.
type UsageError struct{ error }

func (e UsageError) Unwrap() error { return e.error }

// Invalid returns err as a UsageError, or nil if it is nil.
func Invalid(err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	return UsageError{err}
}

// Given reports whether the command line has the flag.
func (s *Set) Given(name string) (given bool) {
	s.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	return given
}

// Describe returns a command with the help text and the flags of s. It hides the flags without a usage text.
func (s *Set) Describe() *cobra.Command {
	var wrapped strings.Builder
	term.NewWriter(&wrapped).Linef("%s", s.usage)
	cmd := &cobra.Command{Long: strings.TrimSpace(wrapped.String())}
	cmd.Flags().AddGoFlagSet(s.FlagSet)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		f.Hidden = f.Usage == ""
		f.DefValue = s.Lookup(f.Name).DefValue // pflag takes the current value, which may be a parsed one
	})
	return cmd
}

// RTT adds --rtt, which sets *d.
func (s *Set) RTT(d *time.Duration) {
	s.Func("rtt", "delay the links between the members to a round trip of this `duration`, such as 70ms",
		func(text string) (err error) {
			if *d, err = time.ParseDuration(text); err != nil || *d < 0 {
				return errors.New("expected a duration that is not negative, such as 70ms")
			}
			return nil
		})
}

// SlowDisk adds the flag that slows the members' syncs.
func (s *Set) SlowDisk(disk *launch.SlowDisk) {
	s.Func("slow-disk", "add this `delay` to the syncs of all members, such as 5ms, or of one, such as m1=300ms. Needs "+
		"Linux 5.19", func(text string) error {
		if *disk != (launch.SlowDisk{}) {
			return errors.New("give it only once, for one member or for all")
		}
		return disk.Set(text)
	})
}

// CheckRTT rejects a round trip for a cluster that has no links.
func CheckRTT(rtt time.Duration, members int) error {
	if rtt > 0 && members == 1 {
		return errors.New("--rtt delays the links between members, so it needs --members 2 or more")
	}
	return nil
}

// Member adds the flags that are passed on to the members. After parsing, the returned function gives them in the
// member's spelling.
func (s *Set) Member() func() []string {
	extra := s.String("sluice-flags", "", "space-separated `flags` for each member, such as \"--mailbox-propose=8192\". "+
		"The --mailbox-NAME N flags can also be given directly")
	var boxes []string
	for _, name := range mailboxes.Names() {
		s.Func("mailbox-"+name, "", func(n string) error {
			boxes = append(boxes, "--mailbox-"+name+"="+n)
			return nil
		})
	}
	return func() []string { return append(boxes, strings.Fields(*extra)...) }
}
