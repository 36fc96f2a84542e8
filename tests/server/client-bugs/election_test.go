// A bug of etcd's own Go client 3.7.3. This test fails:
//
//	kvorum test -- go test -run OneLeader ./server/client-bugs
package clientbugs

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"kvorum.dev/kvorumtest"
)

func TestOneLeader(t *testing.T) {
	c := kvorumtest.Start(t)
	etcd, err := clientv3.NewFromURLs(c.Endpoints)
	if err != nil {
		t.Fatal(err)
	}
	defer etcd.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	elected, candidates := make(chan string, 3), int64(0)
	// campaign returns once the candidate is in the queue.
	campaign := func(name string) *concurrency.Session {
		session, err := concurrency.NewSession(etcd)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if concurrency.NewElection(session, "boss").Campaign(ctx, name) == nil {
				elected <- name
			}
		}()
		for candidates++; ; time.Sleep(10 * time.Millisecond) {
			queue, err := etcd.Get(ctx, "boss/", clientv3.WithPrefix())
			if err != nil {
				t.Fatal(err)
			} else if queue.Count == candidates {
				return session
			}
		}
	}

	ann, bob := campaign("ann"), campaign("bob")
	campaign("eve")
	<-elected
	c.Fault("expire-lease %#x", bob.Lease())
	ann.Close()
	first := <-elected
	select {
	case second := <-elected:
		t.Fatal("two leaders:", first, "and", second)
	case <-time.After(10 * time.Second):
	}
}
