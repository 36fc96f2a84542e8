package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

const (
	// requestsPerSecond limits the clients of each member.
	requestsPerSecond = 30
	// requestTimeout replaces etcd's 200 ms, which a healthy member misses on a busy machine.
	requestTimeout = time.Second
	// patience bounds each wait for a cluster that has no fault.
	patience = 45 * time.Second
	// extraTime is the length of each further run of the traffic while a member lacks answers.
	extraTime = 2 * time.Second
)

// The clients of each member, besides the one that watches the whole history.
var (
	keyValueClients = traffic.KeyValue{MemberClientCount: 2}
	watchClients    = traffic.Watch{
		MemberClientCount:   1,
		RevisionOffsetRange: traffic.Range{Min: -50, Max: 10},
	}
)

// member is an endpoint at which one member answers, or the member that has replaced it.
type member struct {
	name, endpoint string
	reports        []report.ClientReport
}

type recorder struct {
	lg      *zap.Logger
	members []*member
	ids     identity.Provider
	start   time.Time
	// shared has the keys and limits that all clients have in common.
	shared traffic.RunTrafficLoopParam
}

// record prints "ready" when the cluster may get faults. At its end it saves the history in dir,
// even an incomplete one, and prints each member's tally as JSON.
func record(lg *zap.Logger, dir string, members []string) error {
	traffic.RequestTimeout = requestTimeout
	r := recorder{lg: lg, ids: identity.NewIDProvider(), start: time.Now()}
	r.shared = traffic.RunTrafficLoopParam{
		IDs:                                r.ids,
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(3),
		KeyStore:                           traffic.NewKeyStore(10, "key"),
	}
	for _, arg := range members {
		name, endpoint, _ := strings.Cut(arg, "=")
		r.members = append(r.members, &member{name: name, endpoint: endpoint})
	}
	// The model needs a read of the empty database.
	if err := r.readAtEach(); err != nil {
		return err
	}
	endWatches := r.watchEverything()
	err := r.runTraffic(func() {
		fmt.Println("ready")
		io.Copy(io.Discard, os.Stdin)
	})
	// The minimum of answers must not depend on the speed of the machine.
	for end := time.Now().Add(patience); err == nil && r.lacking() != nil && time.Now().Before(end); {
		err = r.runTraffic(func() { time.Sleep(extraTime) })
	}
	err = errors.Join(err, r.lacking(), r.putLast(), endWatches())
	return errors.Join(err, r.save(dir))
}

// runTraffic runs etcd's traffic at all members until wait returns.
func (r *recorder) runTraffic(wait func()) (err error) {
	ctx, load := context.Background(), traffic.EtcdPutDeleteLease
	finish := make(chan struct{})
	var running sync.WaitGroup
	sets := make([]*client.ClientSet, len(r.members))
	for i, m := range r.members {
		sets[i] = client.NewSet(r.ids, r.start)
		at, param := []string{m.endpoint}, r.shared
		param.QPSLimiter = rate.NewLimiter(requestsPerSecond, requestsPerSecond)
		param.LeaseIDStorage = identity.NewLeaseIDStorage()
		param.Finish = finish
		watchParam := traffic.RunWatchLoopParam{
			Config:     watchClients,
			QPSLimiter: param.QPSLimiter,
			KeyStore:   param.KeyStore,
			Finish:     finish,
			Logger:     r.lg,
		}
		err = errors.Join(err,
			traffic.SimulateKeyValueTraffic(ctx, &running, &keyValueClients, at, sets[i], load, param),
			traffic.SimulateWatchTraffic(ctx, &running, &watchClients, at, sets[i], load, watchParam))
	}
	wait()
	close(finish)
	running.Wait()
	for i, m := range r.members {
		m.reports = append(m.reports, sets[i].Reports()...)
	}
	return err
}

// watchEverything watches all keys at each member. The returned function waits until each of these
// watches has reached the last revision that a client has seen.
func (r *recorder) watchEverything() (end func() error) {
	var ends []func(context.Context, int64) error
	for _, m := range r.members {
		set, last, done := client.NewSet(r.ids, r.start), make(chan int64, 1), make(chan error, 1)
		go func() {
			done <- client.CollectClusterWatchEvents(context.Background(), client.CollectClusterWatchEventsParam{
				Lg: r.lg, Endpoints: []string{m.endpoint}, MaxRevisionChan: last, ClientSet: set,
			})
		}()
		ends = append(ends, func(ctx context.Context, revision int64) error {
			last <- revision
			select {
			case err := <-done:
				m.reports = append(m.reports, set.Reports()...)
				return err
			case <-ctx.Done():
				return fmt.Errorf("the watch at %s does not reach revision %d", m.name, revision)
			}
		})
	}
	return func() error {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		revision := report.OperationsMaxRevision(r.reports())
		errs := make([]error, len(ends))
		var ending sync.WaitGroup
		for i, end := range ends {
			ending.Go(func() { errs[i] = end(ctx, revision) })
		}
		ending.Wait()
		return errors.Join(errs...)
	}
}

func (r *recorder) readAtEach() (err error) {
	for _, m := range r.members {
		err = errors.Join(err, r.insist(m, func(ctx context.Context, c *client.RecordingClient) error {
			_, err := c.Get(ctx, "key")
			return err
		}))
	}
	return err
}

// putLast ends the history with a successful write, which the validation needs to bound the writes
// of unknown outcome.
func (r *recorder) putLast() error {
	return r.insist(r.members[0], func(ctx context.Context, c *client.RecordingClient) error {
		_, err := c.Put(ctx, "tombstone", fmt.Sprint(r.ids.NewRequestID()))
		return err
	})
}

// insist repeats a recorded request until it succeeds.
func (r *recorder) insist(m *member, request func(context.Context, *client.RecordingClient) error) error {
	c, err := client.NewRecordingClient([]string{m.endpoint}, r.ids, r.start)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for err = request(ctx, c); err != nil && ctx.Err() == nil; err = request(ctx, c) {
		time.Sleep(requestTimeout)
	}
	m.reports = append(m.reports, c.Report())
	if err != nil {
		return fmt.Errorf("%s does not answer: %w", m.name, err)
	}
	return nil
}

// lacking names the members that have answered too few requests of some type.
func (r *recorder) lacking() (err error) {
	for _, m := range r.members {
		if t := tallyOf(m.reports); !t.isEnough() {
			err = errors.Join(err, fmt.Errorf("%s has answered too few requests: %+v", m.name, t))
		}
	}
	return err
}

func (r *recorder) reports() (all []report.ClientReport) {
	for _, m := range r.members {
		all = slices.Concat(all, m.reports)
	}
	return all
}

func (r *recorder) save(dir string) error {
	saved, err := report.NewTestReport(r.lg, dir, nil, &report.TrafficDetail{})
	if err != nil {
		return err
	}
	saved.SetClientReports(r.reports())
	tallies := map[string]tally{}
	for _, m := range r.members {
		tallies[m.name] = tallyOf(m.reports)
	}
	return errors.Join(saved.SaveEtcdData(), json.NewEncoder(os.Stdout).Encode(tallies))
}
