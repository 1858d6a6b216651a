// Package volumes runs the model of network volumes in tests/tools/volume.
package volumes

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"sluice/bench/command/flags"
	"sluice/bench/programs"
)

// ProfileNames lists the kinds of volume, for help texts.
const ProfileNames = "standard, small or starved"

// profiles has the model's flags for each kind of volume.
var profiles = map[string][]string{
	"standard": {"-operations=3000", "-mib=125", "-latency=1ms"}, // the default of EBS gp3
	"small":    {"-operations=1500", "-mib=25", "-latency=1ms"},  // the smallest on etcd's hardware page
	"starved":  {"-operations=150", "-mib=125", "-latency=2ms"},  // 50 GB of EBS gp2 without burst credits
}

// Model is a running model. One goroutine may call Limit and Stall while another calls Served.
type Model struct {
	dir      string
	model    *exec.Cmd
	commands io.WriteCloser
	replies  *bufio.Reader
}

// Mount mounts count volumes in a new directory under parent, with their limits on. The caller must call Unmount.
func Mount(profile, parent string, count int) (*Model, error) {
	limits, known := profiles[profile]
	if !known {
		return nil, flags.Invalid(fmt.Errorf("unknown --volume %q: choose from %s", profile, ProfileNames))
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("modelled volumes need root, because they are file systems on loop devices")
	}
	program, err := programs.VolumeModel()
	if err != nil {
		return nil, fmt.Errorf("build the volume model: %w", err)
	}
	dir, err := os.MkdirTemp(parent, "sluice-volumes-")
	if err != nil {
		return nil, err
	}
	v := &Model{dir: dir, model: exec.Command(program, append(limits, "-dir="+dir, fmt.Sprint("-count=", count))...)}
	v.model.Stderr = os.Stderr
	commands, inErr := v.model.StdinPipe()
	replies, outErr := v.model.StdoutPipe()
	if err = errors.Join(inErr, outErr); err == nil {
		err = v.model.Start()
	}
	if err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	v.commands, v.replies = commands, bufio.NewReader(replies)
	if err := v.Limit(true); err != nil {
		err = errors.New("modelled volumes need /dev/fuse, loop devices, fstrim and mkfs.ext4 1.47")
		return nil, errors.Join(err, v.Unmount())
	}
	return v, nil
}

// Dir returns where a volume is mounted.
func (v *Model) Dir(member int) string { return filepath.Join(v.dir, fmt.Sprint("m", member)) }

// Limit turns the limits of all volumes on or off.
func (v *Model) Limit(on bool) error { return v.command(fmt.Sprint(on)) }

// Stall makes a volume serve nothing for a while. It returns once the stall has begun.
func (v *Model) Stall(member int, length time.Duration) error {
	return v.command(fmt.Sprintf("stall %d %d", member, length.Nanoseconds()))
}

func (v *Model) command(line string) error {
	_, _ = fmt.Fprintln(v.commands, line) // a model that has ended does not reply either
	if _, err := v.replies.ReadString('\n'); err != nil {
		return fmt.Errorf("the volume model has ended: %w", err)
	}
	return nil
}

// Served returns zeros if the model has ended, which the members and Unmount report.
func (v *Model) Served() (operations, bytes float64) {
	for member := 0; ; member++ {
		var n, size float64
		text, _ := os.ReadFile(filepath.Join(v.Dir(member)+".model", "served"))
		if _, err := fmt.Sscan(string(text), &n, &size); err != nil {
			return operations, bytes
		}
		operations, bytes = operations+n, bytes+size
	}
}

// Unmount ends the model and discards the data.
func (v *Model) Unmount() error {
	if err := errors.Join(v.commands.Close(), v.model.Wait()); err != nil {
		return errors.Join(fmt.Errorf("the volume model in %s: %w", v.dir, err), os.Remove(v.dir))
	}
	return os.Remove(v.dir)
}
