//go:build linux

// Command volume mounts modelled network volumes until its input ends. It needs root.
//
// Each volume is ext4 on a loop device over a FUSE file, whose data is in memory. The file serves writes in order of
// arrival, within limits on operations and bytes. Reads are free, as on a host that caches everything. The model has no
// jitter, and costs CPU time.
//
// A line "true" or "false" turns the limits on or off. After "stall N NANOSECONDS", the volume at DIR/mN serves no
// write, read or discard for that time. Each line is echoed once it has effect. DIR/mN.model/served has the volume's
// operations and bytes.
//
// Programs see only ext4 on a block device, so their mappings and page faults do not involve FUSE. As on a real volume,
// a stall does not delay a read from the page cache.
//
// After a change, raise the version in programs.VolumeModel, which names the cached build.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

func main() {
	var l limits
	dir := flag.String("dir", "", "mount the volumes at m0, m1 and so on in this directory")
	count := flag.Int("count", 1, "number of volumes")
	flag.Float64Var(&l.operations, "operations", 3000, "operations a second, each of up to 256 KiB")
	flag.Float64Var(&l.mebibytes, "mib", 125, "MiB a second")
	flag.DurationVar(&l.latency, "latency", time.Millisecond, "time of one operation")
	flag.Parse()
	// The volumes must outlive their users, who get the same signals.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	if *dir == "" {
		log.Fatal("-dir is required")
	}
	if err := run(*dir, *count, l); err != nil {
		log.Fatal(err)
	}
}

func run(dir string, count int, l limits) (err error) {
	var volumes []*volume
	defer func() {
		for _, v := range volumes {
			err = errors.Join(err, v.unmount())
		}
	}()
	for i := range count {
		v, err := mount(filepath.Join(dir, fmt.Sprint("m", i)), l)
		if err != nil {
			return err
		}
		volumes = append(volumes, v)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if err := execute(lines.Text(), volumes); err != nil {
			return err
		}
		fmt.Println(lines.Text())
	}
	return nil
}

func execute(line string, volumes []*volume) error {
	if line == "true" || line == "false" {
		for _, v := range volumes {
			if err := v.limit(line == "true"); err != nil {
				return err
			}
		}
		return nil
	}
	var n int
	var length time.Duration
	if _, err := fmt.Sscanf(line, "stall %d %d", &n, &length); err != nil || n < 0 || n >= len(volumes) {
		return fmt.Errorf("invalid command %q", line)
	}
	volumes[n].stall(length)
	return nil
}
