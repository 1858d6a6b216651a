package process

import (
	"math"

	"github.com/prometheus/procfs"
	"github.com/prometheus/procfs/blockdevice"
	"golang.org/x/sys/unix"
)

// SectorBytes is the unit of DeviceIO's sectors, whatever the device's own sectors are.
const SectorBytes = 512

// DeviceIO returns what the block device that holds path has done since the machine started, for all its users. It
// returns zeros for a file system without a block device.
func DeviceIO(path string) blockdevice.IOStats {
	var file unix.Stat_t
	fs, err := blockdevice.NewDefaultFS()
	if err != nil || unix.Stat(path, &file) != nil {
		return blockdevice.IOStats{}
	}
	device := uint64(file.Dev) //nolint:unconvert // the field's type depends on the platform
	disks, _ := fs.ProcDiskstats()
	for _, disk := range disks {
		if unix.Mkdev(disk.MajorNumber, disk.MinorNumber) == device {
			return disk.IOStats
		}
	}
	return blockdevice.IOStats{}
}

// Ticks is the time of all CPUs since the machine started, in units of 10 ms.
type Ticks struct {
	All    int64
	Idle   int64 // includes waiting for I/O
	Stolen int64 // by a hypervisor
}

// ReadTicks returns zeros on a system without /proc/stat.
func ReadTicks() Ticks {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return Ticks{}
	}
	stat, _ := fs.Stat()
	return ticksOf(stat.CPUTotal)
}

// ticksOf leaves out the time of guests, which is already part of User and Nice.
func ticksOf(c procfs.CPUStat) Ticks {
	ticks := func(seconds float64) int64 { return int64(math.Round(seconds * 100)) }
	return Ticks{
		All:  ticks(c.User + c.Nice + c.System + c.Idle + c.Iowait + c.IRQ + c.SoftIRQ + c.Steal),
		Idle: ticks(c.Idle + c.Iowait), Stolen: ticks(c.Steal),
	}
}

// BusySince returns the share of the time that was not idle, from 0 to 1. Stolen time counts as busy.
func (t Ticks) BusySince(earlier Ticks) float64 {
	return 1 - float64(t.Idle-earlier.Idle)/float64(max(1, t.All-earlier.All))
}

// StolenPercentSince returns the percentage of the time that a hypervisor took.
func (t Ticks) StolenPercentSince(earlier Ticks) float64 {
	return 100 * float64(t.Stolen-earlier.Stolen) / float64(max(1, t.All-earlier.All))
}
