package adminclient

import (
	"io"

	"sluice/internal/text"
)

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
