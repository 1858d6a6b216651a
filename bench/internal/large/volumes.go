package large

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"sluice/bench/process"
)

const profileNames = "standard, small or starved"

// profiles has the model's flags for each kind of volume.
var profiles = map[string][]string{
	"standard": {"-operations=3000", "-mib=125", "-latency=1ms"}, // the default of EBS gp3
	"small":    {"-operations=1500", "-mib=25", "-latency=1ms"},  // the smallest on etcd's hardware page
	"starved":  {"-operations=150", "-mib=125", "-latency=2ms"},  // 50 GB of EBS gp2 without burst credits
}

// volumes is a running model; see tests/tools/volume. One goroutine may call Limit while another calls Served.
type volumes struct {
	dir      string
	model    *exec.Cmd
	commands io.WriteCloser
	replies  *bufio.Reader
}

func mountVolumes(profile, parent string, count int) (*volumes, error) {
	limits, known := profiles[profile]
	if !known {
		return nil, fmt.Errorf("unknown --volume %q: choose from %s", profile, profileNames)
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("--volume needs root, because it mounts file systems on loop devices")
	}
	program, err := process.VolumeModel()
	if err != nil {
		return nil, fmt.Errorf("build the volume model: %w", err)
	}
	dir, err := os.MkdirTemp(parent, "sluice-volumes-")
	if err != nil {
		return nil, err
	}
	v := &volumes{dir: dir, model: exec.Command(program, append(limits, "-dir="+dir, fmt.Sprint("-count=", count))...)}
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
		return nil, errors.Join(errors.New("--volume needs /dev/fuse, loop devices, fstrim and mkfs.ext4 1.47"), v.unmount())
	}
	return v, nil
}

func (v *volumes) Dir(member int) string { return filepath.Join(v.dir, fmt.Sprint("m", member)) }

func (v *volumes) Limit(on bool) error {
	_, _ = fmt.Fprintln(v.commands, on) // a model that has ended does not reply either
	if _, err := v.replies.ReadString('\n'); err != nil {
		return fmt.Errorf("the volume model has ended: %w", err)
	}
	return nil
}

// Served returns zeros if the model has ended, which the members and unmount report.
func (v *volumes) Served() (operations, bytes float64) {
	for member := 0; ; member++ {
		var n, size float64
		text, _ := os.ReadFile(filepath.Join(v.Dir(member)+".model", "served"))
		if _, err := fmt.Sscan(string(text), &n, &size); err != nil {
			return operations, bytes
		}
		operations, bytes = operations+n, bytes+size
	}
}

func (v *volumes) unmount() error {
	if err := errors.Join(v.commands.Close(), v.model.Wait()); err != nil {
		return errors.Join(fmt.Errorf("the volume model in %s: %w", v.dir, err), os.Remove(v.dir))
	}
	return os.Remove(v.dir)
}
