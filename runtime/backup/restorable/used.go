package restorable

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/backup/archive/store"
	"sluice/runtime/workers/worker"
)

// --initial-restore=FILE and none are a consent to one loss. After the next one, the setting may merely have been
// forgotten. So a cluster that runs with it leaves a mark beside its saved states, and a founder that finds the mark of
// its own setting passes over no saved state. Deleting the mark is the new consent, and lasts for one founding.

const markText = "A cluster has run with this --initial-restore. While this file exists, that setting founds no other " +
	"cluster beside a newer saved state.\n"

// Pin is the name of the mark of a setting. The empty Pin stands for a setting that cannot become outdated.
type Pin string

// PinOf returns the Pin of these values of --initial-restore and --initial-restore-flags.
func PinOf(source, flags string) Pin {
	return Pin(fmt.Sprintf("initial-restore-%.8x", sha256.Sum256([]byte(source+"\n"+flags))))
}

func (p Places) locations() []store.Location {
	return slices.DeleteFunc([]store.Location{p.Archive, {URL: p.BackupDir}}, func(l store.Location) bool {
		return l.URL == ""
	})
}

// openMarked opens a place, and reports whether it has the mark. A listing needs no permission to read objects.
func openMarked(ctx context.Context, l store.Location, pin Pin) (store.Store, bool, error) {
	s, err := store.Open(l)
	if err != nil {
		return nil, false, err
	}
	names, err := s.List(ctx, "", store.Span{Before: string(pin) + "0"})
	return s, slices.Contains(names, string(pin)), err
}

// Marks returns the paths of the marks of pin. It leaves out a place that cannot be listed in time.
func (p Places) Marks(ctx context.Context, pin Pin) (paths []string) {
	if pin == "" {
		return nil
	}
	for _, l := range p.locations() {
		listing, cancel := context.WithTimeout(ctx, GlanceMax)
		marked, _ := within(listing, l.URL, func() (bool, error) {
			_, marked, err := openMarked(listing, l, pin)
			return marked, err
		})
		cancel()
		if marked {
			paths = append(paths, strings.TrimRight(l.URL, "/")+"/"+string(pin))
		}
	}
	return paths
}

// KeepMarked stores the mark of pin once the member is ready, and again whenever it is missing, until the member stops.
func (p Places) KeepMarked(ctx context.Context, env worker.Env, ready <-chan struct{}, pin Pin) error {
	if err := worker.Await(ctx, env, ready); err != nil {
		return err
	}
	calls, cancel := worker.UntilStop(ctx, env)
	defer cancel()
	if p.BackupDir != "" { // so that the mark need not wait for the first backup
		_, _ = within(calls, p.BackupDir, func() (bool, error) { return true, os.MkdirAll(p.BackupDir, 0o700) })
	}
	for pause := env.Heartbeat; ; pause = min(2*pause, pauseMax) {
		_, err := within(calls, "a place", func() (bool, error) { return true, p.mark(calls, pin) })
		if err != nil && pause == pauseMax && calls.Err() == nil {
			env.Log.Warn("cannot record beside the saved states that --initial-restore has been used", zap.Error(err))
		}
		if err := worker.Sleep(ctx, env, pause); err != nil {
			return err
		}
	}
}

func (p Places) mark(ctx context.Context, pin Pin) (failures error) {
	for _, l := range p.locations() {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		s, marked, err := openMarked(ctx, l, pin)
		if err == nil && !marked {
			err = s.Put(ctx, string(pin), []byte(markText))
		}
		cancel()
		failures = errors.Join(failures, err)
	}
	return failures
}
