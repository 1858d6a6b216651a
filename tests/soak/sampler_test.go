//go:build integration || long

package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/pprof/profile"

	"sluice/bench/process"
)

// sampler measures the survivor.
type sampler struct {
	*site
	ids     map[uint64]bool // of all members so far; true once removed
	samples []sample
}

// sample logs and records the use of each resource at end. It fails if a removed member has left a series behind.
func (s *sampler) sample(began, end time.Time) error {
	anonymous, err := s.meanAnonymousMiB(end)
	if err != nil {
		return err
	}
	var metrics map[string]float64
	var heapBytes int64
	if err := s.retry(func(ctx context.Context) (err error) {
		heapBytes, err = s.saveProfiles(ctx)
		if err = errors.Join(err, s.noteMembers(ctx)); err == nil {
			metrics, err = s.survivor.Scrape(ctx)
		}
		return err
	}); err != nil {
		return err
	}
	series := slices.Sorted(maps.Keys(metrics))
	var text []byte
	for _, name := range series {
		text = fmt.Appendln(text, name, metrics[name])
	}
	s.save("metrics", text)

	now := sample{
		"anonymous MiB": anonymous, "heap MiB": float64(heapBytes) / (1 << 20),
		"descriptors": metrics["process_open_fds"], "goroutines": metrics["go_goroutines"],
		"series": float64(len(series)),
	}
	line := fmt.Sprintf("sample %d at %v:", len(s.samples), end.Sub(began).Round(time.Second))
	for _, r := range resources {
		line += fmt.Sprintf(" %.4g %s,", now[r.name], r.name)
	}
	s.t.Logf("%s revisions %.0f to %.0f in %.1f MiB", line, metrics["etcd_debugging_mvcc_compact_revision"],
		metrics["etcd_debugging_mvcc_current_revision"], metrics["etcd_mvcc_db_total_size_in_bytes"]/(1<<20))
	s.samples = append(s.samples, now)

	for id, removed := range s.ids {
		if left := seriesOf(id, series); removed && len(left) > 0 {
			err = errors.Join(err, fmt.Errorf("a removed member has %d series, such as %s", len(left), left[0]))
		}
	}
	return err
}

func (s *sampler) noteMembers(ctx context.Context) error {
	list, err := s.root[s.survivor].MemberList(ctx)
	if err != nil {
		return err
	}
	for id := range s.ids {
		s.ids[id] = true
	}
	for _, m := range list.Members {
		s.ids[m.ID] = false
	}
	return nil
}

// saveProfiles returns the live bytes in the heap profile. The metrics would include the garbage from building it.
func (s *sampler) saveProfiles(ctx context.Context) (heapBytes int64, err error) {
	clientPort := &process.Daemon{Client: s.survivor.Client, TLS: s.survivor.TLS}
	var raw []byte
	for _, name := range []string{"goroutine", "heap"} {
		if raw, err = page(ctx, clientPort, "/debug/pprof/"+name+"?gc=1"); err != nil {
			return 0, err
		}
		s.save(name, raw)
	}
	heap, err := profile.ParseData(raw)
	if err != nil {
		return 0, err
	}
	inUse, err := heap.SampleIndexByName("inuse_space")
	if err != nil {
		return 0, err
	}
	for _, sample := range heap.Sample {
		heapBytes += sample.Value[inUse]
	}
	return heapBytes, nil
}

func (s *sampler) save(kind string, content []byte) {
	s.write(fmt.Sprintf("sample-%03d.%s", len(s.samples), kind), content)
}

// meanAnonymousMiB reads every second until end, because one reading depends on the garbage collector's phase.
func (s *sampler) meanAnonymousMiB(end time.Time) (float64, error) {
	for sum, n := 0.0, 1.0; ; n++ {
		mib, err := anonymousMiB(s.survivor.PID())
		sum += mib
		if err != nil || !time.Now().Before(end) {
			return sum / n, err
		}
		time.Sleep(min(time.Second, time.Until(end)))
	}
}

func anonymousMiB(pid int) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	var kib float64
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	_, err = fmt.Sscan(rest, &kib)
	return kib / 1024, err
}
