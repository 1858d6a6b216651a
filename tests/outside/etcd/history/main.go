// Command history checks the history that a failed robustness scenario has saved.
//
//	go run -C tests/outside/etcd ./history /ABSOLUTE/DIRECTORY
//
// etcd's checker searches for an order of the calls, which takes exponential time in the number of concurrent writes
// with an unknown outcome. This program takes the order from the members' WAL instead. It then runs all of etcd's
// validators on the ordered calls and the watches.
//
// Exit status 0 means that the history is linearizable, and that its watches and stale reads are correct.
package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

func main() {
	if len(os.Args) != 2 {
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
	found := false
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() != "traffic.json" {
			return err
		}
		found = true
		dir := filepath.Dir(path)
		if err := checkSaved(dir); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		fmt.Println("correct in the order of its WAL:", dir)
		return nil
	})
	if err == nil && !found {
		return fmt.Errorf("%s has no saved history: found no traffic.json", root)
	}
	return err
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
	entries, err := report.LoadClusterPersistedRequests(logger, dir)
	if err != nil {
		return fmt.Errorf("read the WAL: %w", err)
	}
	return check(logger, validate.Config{ExpectRevisionUnique: traffic.ExpectUniqueRevision}, clients, entries)
}

// check validates the clients' watches, and their calls as those of one client in the order of entries.
func check(logger *zap.Logger, c validate.Config, clients []report.ClientReport, entries []model.EtcdRequest) error {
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
