package adminclient

import (
	"errors"
	"flag"
	"fmt"
	"io"

	"sluice/internal/help"
	"sluice/internal/text"
	"sluice/server/access/redact"
)

const exitUsage = 2

// Execute runs a command and returns its exit status. If parsing its arguments has failed with parseErr, Execute prints
// the help or that error instead.
func Execute(verb string, page help.Page, parseErr error, stdout, stderr io.Writer, run func(stderr io.Writer) error) int {
	stderr = redact.Writer(stderr) // errors quote endpoints
	switch {
	case errors.Is(parseErr, flag.ErrHelp):
		WriteHelp(stdout, page, parseErr)
		return 0
	case parseErr != nil:
		_, _ = fmt.Fprintf(stderr, "sluice %s: %v; see sluice %[1]s --help\n", verb, parseErr)
		return exitUsage
	}
	err := run(stderr)
	if err != nil {
		_, _ = fmt.Fprintf(stderr, "sluice %s: %v\n", verb, err)
		return ExitStatus(err)
	}
	return 0
}

// Connect returns a client for the member that Target chooses.
func (f *Flags) Connect(stderr io.Writer) (*Client, error) {
	target, err := f.Target(stderr)
	if err != nil {
		return nil, err
	}
	return New(target)
}

// Print writes a command's result as JSON, or as the text that plain returns for it.
func Print[T any](out io.Writer, format Output, result T, plain func(T) string) error {
	if format == JSON {
		return PrintJSON(out, result)
	}
	_, err := io.WriteString(out, plain(result))
	return err
}

// PrintJSON writes a command's result as JSON.
func PrintJSON[T any](out io.Writer, result T) error {
	encoded, err := text.JSON(result, true)
	if err == nil {
		_, err = io.WriteString(out, encoded)
	}
	return err
}
