package launch

import (
	"bytes"
	"io"
	"os"
	"path/filepath"

	"sluice/bench/process"
)

// logTailBytes is how much of a log file is searched for the cause of an exit.
const logTailBytes = 256 << 10

// LogName is the name of a member's log file in Cluster.Dir, with Config.Logs.
func LogName(d *process.Daemon) string { return d.Name + ".log" }

// spawn starts a member. With log files, it appends to the member's file.
func (c *Cluster) spawn(d *process.Daemon) (err error) {
	if c.logStarts == nil {
		return d.Spawn()
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return err
	}
	d.Output, err = os.OpenFile(filepath.Join(c.Dir, LogName(d)), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = d.Output.Close() }() // the process has its own descriptor
	if c.logStarts[d.Name], err = d.Output.Seek(0, io.SeekEnd); err != nil {
		return err
	}
	return d.Spawn()
}

// log returns the last lines of a member's latest run, or nothing if they cannot be read.
func (c *Cluster) log(d *process.Daemon) string {
	if c.logStarts == nil {
		return d.Log()
	}
	f, err := os.Open(filepath.Join(c.Dir, LogName(d)))
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	end, _ := f.Seek(0, io.SeekEnd)
	start := max(c.logStarts[d.Name], end-logTailBytes)
	tail, _ := io.ReadAll(io.NewSectionReader(f, start, logTailBytes))
	if start > c.logStarts[d.Name] {
		_, tail, _ = bytes.Cut(tail, []byte("\n")) // the first line is incomplete
	}
	return string(tail)
}
