// Command history checks the history that a failed robustness scenario has saved.
//
//	go run -C tests/outside/etcd ./history /ABSOLUTE/DIRECTORY
//
// etcd's checker searches for an order of the calls, which takes exponential time in the number of concurrent writes
// with an unknown outcome. This program takes the order from the members' WAL instead. It then runs all of etcd's
// validators on the ordered calls and the watches.
//
// Exit status 0 means that the saved calls are linearizable, and that the saved watches and stale reads are correct.
// The members' hashes are not compared again. A failure means that the history does not fit the WAL, or cannot be read;
// it may still be linearizable in another order. etcd's reader repairs a torn WAL in place.
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

func main() {
	if len(os.Args) != 2 || !filepath.IsAbs(os.Args[1]) {
		fmt.Fprintln(os.Stderr, "usage: go run -C tests/outside/etcd ./history /ABSOLUTE/DIRECTORY")
		os.Exit(2)
	}
	if err := checkAll(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// checkAll checks the histories below root, and stops at the first that fails.
func checkAll(root string) error {
	var dirs []string
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && strings.HasPrefix(entry.Name(), "server-") {
			dirs = append(dirs, filepath.Join(root, filepath.Dir(path)))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("search %s: %w", root, err)
	}
	if len(dirs) == 0 {
		return fmt.Errorf("%s has no saved history: found no directory server-*", root)
	}
	for _, dir := range slices.Compact(dirs) {
		if err := checkSaved(dir); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
	}
	return nil
}

func checkSaved(dir string) error {
	logger := zap.NewExample(zap.IncreaseLevel(zap.ErrorLevel))
	traffic, err := report.LoadTrafficDetail(dir)
	if err != nil {
		return fmt.Errorf("read traffic.json: %w", err)
	}
	clients, err := report.LoadClientReports(dir)
	if err != nil {
		return fmt.Errorf("read the calls: %w", err)
	}
	var calls, events int
	for _, client := range clients {
		calls += len(client.KeyValue)
		events += client.WatchEventCount()
	}
	if events == 0 {
		return errors.New("the history has no watch events, although every scenario watches")
	}
	entries, err := report.LoadClusterPersistedRequests(logger, dir)
	if err != nil {
		return fmt.Errorf("read the WAL: %w", err)
	}
	config := validate.Config{ExpectRevisionUnique: traffic.ExpectUniqueRevision}
	if err := check(logger, config, clients, entries); err != nil {
		return err
	}
	fmt.Printf("%s: %d calls and %d watch events fit the %d writes of the WAL\n", dir, calls, events, len(entries))
	return nil
}

// check validates the clients' watches, and their calls as those of one client in the order of entries.
func check(logger *zap.Logger, c validate.Config, clients []report.ClientReport, entries []model.EtcdRequest) error {
	if len(entries) == 0 {
		return errors.New("the WAL has no writes, so watches and stale reads cannot be checked")
	}
	var calls []porcupine.Operation
	var reports []report.ClientReport
	for _, client := range clients {
		calls = append(calls, client.KeyValue...)
		reports = append(reports, report.ClientReport{ClientID: client.ClientID, Watch: client.Watch})
	}
	ordered, err := order(calls, entries)
	if err != nil {
		return err
	}
	reports = append(reports, report.ClientReport{KeyValue: ordered})
	return validate.ValidateAndReturnVisualize(logger, c, reports, entries, time.Minute).Error()
}
