package chaos

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// register keeps a worker's key. The wrong client stops when its lease has ended.
func register(etcd *clientv3.Client, grantsAgain bool) {
	for ; etcd.Ctx().Err() == nil; time.Sleep(pause) {
		lease, err := once(func(ctx context.Context) (*clientv3.LeaseGrantResponse, error) { return etcd.Grant(ctx, 10) })
		if err != nil {
			continue
		}
		if _, err := put(etcd, "workers/a", "here", clientv3.WithLease(lease.ID)); err != nil {
			continue
		}
		renewals, err := etcd.KeepAlive(etcd.Ctx(), lease.ID)
		if err != nil {
			continue
		}
		for range renewals {
		}
		if !grantsAgain {
			return
		}
	}
}

func TestLeaseWrong(t *testing.T) { workerIsFound(start(t), false) }
func TestLeaseRight(t *testing.T) { workerIsFound(start(t), true) }

func workerIsFound(s scene, grantsAgain bool) {
	go register(s.connect(), grantsAgain)
	s.work()
	etcd := s.connect()
	if !eventually(func() bool { return get(etcd, "workers/a").Count == 1 }) {
		s.Error("BUG: the worker runs, and nobody finds it")
	}
}
