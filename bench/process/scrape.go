package process

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Scrape reads the daemon's metrics: the samples by name and labels, as they are written there.
func (d *Daemon) Scrape(ctx context.Context) (map[string]float64, error) {
	if d.remote != nil {
		return d.scrapeRemote(ctx)
	}
	return d.scrape(ctx)
}

func (d *Daemon) scrape(ctx context.Context) (map[string]float64, error) {
	page, err := d.Page(ctx, "/metrics")
	if err != nil {
		return nil, fmt.Errorf("scrape: %w", err)
	}
	defer page.Close()
	r := map[string]float64{}
	lines := bufio.NewScanner(page)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		line := lines.Text()
		at := strings.LastIndexByte(line, ' ') // labels may hold spaces too
		if at < 0 || line[0] == '#' {
			continue
		}
		if v, err := strconv.ParseFloat(line[at+1:], 64); err == nil {
			r[line[:at]] = v
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("scrape: %w", err)
	}
	return r, nil
}

// SumSamples adds up the samples of a scrape whose names start with prefix.
func SumSamples(samples map[string]float64, prefix string) (sum float64) {
	for name, v := range samples {
		if strings.HasPrefix(name, prefix) {
			sum += v
		}
	}
	return sum
}

// LabelValues returns the sorted values of the %q in pattern among the samples' names.
func LabelValues(samples map[string]float64, pattern string) (names []string) {
	family, _, _ := strings.Cut(pattern, "%")
	for sample := range samples {
		if !strings.HasPrefix(sample, family) {
			continue
		}
		var name string
		if _, err := fmt.Sscanf(sample, pattern, &name); err == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// ServerOf returns the version of the member that was scraped.
func ServerOf(samples map[string]float64) string {
	if builds := LabelValues(samples, "sluice_build_info{build=%q"); len(builds) > 0 {
		return builds[0]
	}
	return "etcd " + strings.Join(LabelValues(samples, "etcd_server_version{server_version=%q}"), "")
}

// Page returns one of the daemon's web pages, for the caller to read and close.
func (d *Daemon) Page(ctx context.Context, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.PagesURL()+path, nil)
	if err != nil {
		return nil, fmt.Errorf("ask for %s: %w", path, err)
	}
	client := d.HTTP()
	req.Close = d.remote == nil // that client is not used again
	if d.remote != nil {
		client = d.remote.client
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("ask for %s: %w", path, err)
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("ask for %s: %s", path, resp.Status)
	}
	return resp.Body, nil
}
