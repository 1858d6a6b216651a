package simulation

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"sluice/tests/simulation/cluster"
	"sluice/tests/testkit/bubble"
)

// Each seed runs in a process of its own, on one processor. A panic, a deadlock or a runaway then fails only that seed.
const (
	seedVariable = "SLUICE_SIMULATION_SEED"
	dirVariable  = "SLUICE_SIMULATION_DIR"
	logName      = "log"
	outcomeName  = "outcome.json"

	memoryBytesMax = 2 << 30 // of the Go runtime and the files together
	cpuTimeMax     = 3 * time.Minute
	// standstillMax is the real time for which virtual time may stand still while the process is idle. That happens if a
	// goroutine waits for a mutex whose holder waits for the network or the disk: testing/synctest sees only channels.
	standstillMax = 20 * time.Second
)

// runSeed runs one seed in a new process of program, which is a test binary of this package. dir gets its files.
func runSeed(t *testing.T, program string, seed uint64, dir string) outcome {
	command := exec.CommandContext(t.Context(), program, "-test.run=^TestSeeds$", "-test.timeout=30m")
	command.Env = append(os.Environ(), "GOMAXPROCS=1", fmt.Sprint(seedVariable, "=", seed), dirVariable+"="+dir)
	output, err := command.CombinedOutput()
	var o outcome
	if err == nil {
		text, _ := os.ReadFile(filepath.Join(dir, outcomeName)) // Unmarshal reports that there is none
		err = json.Unmarshal(text, &o)
	}
	if err != nil {
		o = outcome{Broken: "no member panics", Failure: fmt.Sprintf("%v\n%.4000s", err, output)}
	}
	log, _ := os.ReadFile(filepath.Join(dir, logName)) // without it, there is no history
	for line := range strings.Lines(string(log)) {
		if at, text, ok := strings.Cut(line, "\tINFO\t"+historyLogger+"\t"); ok {
			o.History = append(o.History, fmt.Sprintf("%10s %s", at, strings.TrimSpace(text)))
		}
	}
	return o
}

// simulate is the main function of that process. It does not return.
func simulate(t *testing.T, seedText, dir string) {
	seed, err := strconv.ParseUint(seedText, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, logName))
	if err != nil {
		t.Fatal(err)
	}
	debug.SetGCPercent(300)
	debug.SetMemoryLimit(memoryBytesMax / 2)
	finish := func(o outcome) {
		pprof.StopCPUProfile()
		text, _ := json.Marshal(o) // it has no type that could fail
		if err := os.WriteFile(filepath.Join(dir, outcomeName), text, 0o600); err != nil {
			panic(err)
		}
		os.Exit(0)
	}
	var seconds atomic.Int64 // of virtual time
	go enforceLimits(dir, &seconds, func(failure string) {
		_ = pprof.Lookup("goroutine").WriteTo(log, 2) // the failure is reported in any case
		finish(outcome{Broken: staysInBounds, Failure: fmt.Sprintf("at %ds: %s", seconds.Load(), failure)})
	})
	w := drawWorld(seed)
	bubble.Test(t, func(t *testing.T) {
		cfg := cluster.Config{Dir: dir, Delay: w.delay, Sync: w.commit, SegmentBytes: w.segmentBytes, TLS: w.tls}
		if w.nearClients {
			cfg.Delay, cfg.PeerDelay = delayMin, w.delay-delayMin
		}
		if w.traced {
			cfg.SpanExporter = tracetest.NewNoopExporter()
		}
		c, err := cluster.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		s := &sim{world: w, journal: newJournal(log, finish), cluster: c, servedAt: map[string]time.Time{}}
		c.Logger = s.log
		go func() {
			for range time.Tick(time.Second) {
				seconds.Add(1)
			}
		}()
		s.run()
		s.end("", "")
	})
}

// enforceLimits runs in real time.
func enforceLimits(dir string, seconds *atomic.Int64, fail func(string)) {
	lastSeconds, lastCPU, idleSince := int64(0), time.Duration(0), time.Now()
	for range time.Tick(time.Second) {
		var usage syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
		cpu := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
		if seconds.Load() != lastSeconds || cpu-lastCPU > 20*time.Millisecond {
			idleSince = time.Now()
		}
		lastSeconds, lastCPU = seconds.Load(), cpu
		switch memory := runtimeBytes() + fileBytes(dir); {
		case memory > memoryBytesMax:
			fail(fmt.Sprintf("it uses %d MiB", memory>>20))
		case cpu > cpuTimeMax:
			fail(fmt.Sprintf("it has used %v of CPU time", cpuTimeMax))
		case time.Since(idleSince) > standstillMax:
			fail("virtual time stands still; the log ends with the stacks")
		}
	}
}

func runtimeBytes() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
}

func fileBytes(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) == nil { // files come and go
			bytes += 512 * stat.Blocks
		}
		return nil
	})
	return bytes
}
