package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
	"go.uber.org/zap"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

// searchTime bounds Porcupine's search. A history without a verdict fails.
const searchTime = 2 * time.Minute

// check validates the saved history in dir. Every validation must run and succeed: etcd's own
// result counts one that was skipped as a success.
func check(lg *zap.Logger, dir string) error {
	reports, err := report.LoadClientReports(dir)
	if err != nil {
		return err
	}
	if len(reports) == 0 {
		return fmt.Errorf("%s has no history", dir)
	}
	persisted, err := persistedRequests(lg, dir)
	if err != nil {
		return err
	}
	result := validate.ValidateAndReturnVisualize(lg, validate.Config{}, reports, persisted, searchTime)
	if result.Linearization.Status == validate.Failure {
		// etcd's Visualize skips the histories that have failed.
		page := filepath.Join(dir, "history.html")
		err = porcupine.VisualizePath(result.Linearization.Model, result.Linearization.Info, page)
	}
	return errors.Join(
		succeeded("assumptions", result.Assumptions),
		succeeded("linearization", result.Linearization.Result),
		succeeded("watches", result.Watch),
		succeeded("reads of past revisions", result.Serializable),
		err,
	)
}

// persistedRequests merges the members' raft logs. The expected events are derived from these, and
// not from any watch.
func persistedRequests(lg *zap.Logger, dir string) ([]model.EtcdRequest, error) {
	logs, err := filepath.Glob(filepath.Join(dir, "server-*"))
	if err != nil {
		return nil, err
	}
	// etcd's merge would go on without a log that it cannot read.
	for _, log := range logs {
		if _, _, err := report.ReadWAL(lg, log); err != nil {
			return nil, err
		}
	}
	return report.PersistedRequests(lg, logs)
}

func succeeded(name string, result validate.Result) error {
	switch result.Status {
	case validate.Success:
		return nil
	case validate.Unknown:
		return fmt.Errorf("%s: not validated", name)
	}
	return fmt.Errorf("%s: %s", name, result)
}
