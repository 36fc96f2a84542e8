package chaos

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// A publisher writes a new report, and returns the one that it has replaced.
type publisher func(*clientv3.Client, *concurrency.Mutex) (replaced *mvccpb.KeyValue, ok bool)

func publishUnfenced(etcd *clientv3.Client, _ *concurrency.Mutex) (*mvccpb.KeyValue, bool) {
	answer, err := put(etcd, "report", rand.Text(), clientv3.WithPrevKV())
	if err != nil {
		return nil, false
	}
	return answer.PrevKv, true
}

func publishFenced(etcd *clientv3.Client, lock *concurrency.Mutex) (*mvccpb.KeyValue, bool) {
	answer, err := txn(etcd, lock.IsOwner(), clientv3.OpPut("report", rand.Text(), clientv3.WithPrevKV()))
	if err != nil || !answer.Succeeded {
		return nil, false
	}
	return answer.Responses[0].GetResponsePut().PrevKv, true
}

func TestLockWrong(t *testing.T) { nobodyElseWrites(start(t), publishUnfenced) }
func TestLockRight(t *testing.T) { nobodyElseWrites(start(t), publishFenced) }

func nobodyElseWrites(s scene, publish publisher) {
	worker := func(etcd *clientv3.Client) func() {
		return func() {
			ctx, cancel := context.WithTimeout(etcd.Ctx(), 3*timeout)
			defer cancel()
			session, err := concurrency.NewSession(etcd, concurrency.WithTTL(2), concurrency.WithContext(ctx))
			if err != nil {
				return
			}
			defer session.Close()
			lock := concurrency.NewMutex(session, "lock")
			if lock.Lock(ctx) != nil {
				return
			}
			read := get(etcd, "report")
			time.Sleep(200 * time.Millisecond)
			if replaced, ok := publish(etcd, lock); ok && replaced != nil && replaced.ModRevision > read.Header.Revision {
				s.Error("BUG: two holders have written, at revision", replaced.ModRevision)
			}
		}
	}
	s.work(worker(s.connect()), worker(s.connect()), worker(s.connect()))
}
