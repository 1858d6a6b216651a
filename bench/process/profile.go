package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/google/pprof/profile"
	"golang.org/x/sync/errgroup"
)

// Profiler gathers CPU profiles of daemons that run with --enable-pprof, of any number of runs. Its zero value
// is ready; it isn't safe for concurrent use.
type Profiler struct {
	whole *profile.Profile
}

// Begin profiles the daemons until the returned function is called, in steps of a second.
func (p *Profiler) Begin(ctx context.Context, daemons ...*Daemon) (end func() error) {
	ended := make(chan struct{})
	var all errgroup.Group
	parts := make([]*profile.Profile, len(daemons))
	for i, d := range daemons {
		all.Go(func() (err error) {
			for {
				second, err := profileSecond(ctx, d)
				if err != nil {
					return err
				}
				if parts[i], err = merge(parts[i], second); err != nil {
					return err
				}
				select {
				case <-ended:
					return nil
				default:
				}
			}
		})
	}
	return func() error {
		close(ended)
		if err := all.Wait(); err != nil {
			return err
		}
		whole, err := merge(append(parts, p.whole)...)
		if err != nil {
			return err
		}
		p.whole = whole
		return nil
	}
}

// merge adds profiles up; a nil is none.
func merge(parts ...*profile.Profile) (*profile.Profile, error) {
	whole, err := profile.Merge(slices.DeleteFunc(parts, func(p *profile.Profile) bool { return p == nil }))
	if err != nil {
		return nil, fmt.Errorf("merge CPU profiles: %w", err)
	}
	return whole, nil
}

func profileSecond(ctx context.Context, d *Daemon) (*profile.Profile, error) {
	page, err := d.Page(ctx, "/debug/pprof/profile?seconds=1")
	if err != nil {
		return nil, fmt.Errorf("profile: %w", err)
	}
	defer page.Close()
	p, err := profile.Parse(page)
	if err != nil {
		return nil, fmt.Errorf("profile: %w", err)
	}
	return p, nil
}

// WriteFile writes what was gathered, as go tool pprof and go build -pgo read it.
func (p *Profiler) WriteFile(path string) error {
	if p.whole == nil {
		return errors.New("write the CPU profile: nothing was profiled")
	}
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write the CPU profile: %w", err)
	}
	if err := errors.Join(p.whole.Write(f), f.Close()); err != nil {
		return fmt.Errorf("write the CPU profile: %w", err)
	}
	return nil
}
