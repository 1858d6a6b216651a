// Package host describes the program that runs the benchmark commands: sluice itself, or the bench program.
package host

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"sluice/internal/help"
)

// Host is what a command needs from its program.
type Host struct {
	// Bench and Local are the two commands as the user types them, for help and errors.
	Bench, Local   string
	Stdout, Stderr io.Writer
	// Program returns the path of the sluice program from which members are started.
	Program func() (string, error)
	// Getenv reads the environment as it was before the ETCD_ and ETCDCTL_ variables were removed.
	Getenv func(name string) string
	// Commands are those that the program adds to stages, sweep and local.
	Commands []Command
}

// Command is a subcommand of the benchmark. Its name has one word, or that of another command and a second word.
type Command struct {
	Name, Summary string
	Run           func(ctx context.Context, h Host, args []string) error
}

// Listed returns the commands whose name starts with prefix, without that, for a help page.
func (h Host) Listed(prefix string) (list []help.Entry) {
	for _, c := range h.Commands {
		if name, ok := strings.CutPrefix(c.Name, prefix); ok {
			list = append(list, help.Entry{Name: name, Summary: c.Summary})
		}
	}
	return list
}

// ExitStatus is the result of a command that ran in a child process, which has printed its own errors.
type ExitStatus int

func (s ExitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

// Typed returns the word that runs program in any directory: its name if that finds it on the path, else its path.
func Typed(program string) string {
	name := filepath.Base(program)
	if found, err := exec.LookPath(name); err == nil {
		a, errA := os.Stat(found)
		b, errB := os.Stat(program)
		if errA == nil && errB == nil && os.SameFile(a, b) {
			return name
		}
	}
	if absolute, err := filepath.Abs(program); err == nil && name != program {
		return absolute
	}
	return program
}

// Sluice returns the word that runs the sluice program after this command has exited.
func (h Host) Sluice() string {
	self, _ := os.Executable()
	if h.Bench == SluiceBench && self != "" {
		return Typed(self)
	}
	return "sluice"
}

// SluiceBench is Host.Bench in the sluice program.
const SluiceBench = "sluice bench"
