package machine

import (
	"errors"
	"fmt"
	"os"

	"sluice/bench/process"
)

// Host says why this machine cannot inject a kind of fault. A nil field means that it can.
type Host struct{ Volumes, Syncs error }

// Inspect tries a mount below dir and a sync delay.
func Inspect(dir string) (h Host) {
	probe, err := os.MkdirTemp(dir, "volume-")
	if err == nil {
		if err = mount(probe); err == nil {
			err = unmount(probe)
		}
		err = errors.Join(err, os.Remove(probe))
	}
	if err != nil {
		h.Volumes = fmt.Errorf("small volumes need root or user namespaces: %w", err)
	}
	idle := &process.Daemon{Program: "true"}
	idle.ControlSyncs()
	h.Syncs = idle.Spawn()
	idle.Kill()
	return h
}

// Mount puts a memory file system on dir, if this machine can mount one. Calling release removes it.
func (h Host) Mount(dir string) (release func() error, err error) {
	if h.Volumes != nil {
		return func() error { return nil }, nil
	}
	return func() error { return unmount(dir) }, mount(dir)
}
