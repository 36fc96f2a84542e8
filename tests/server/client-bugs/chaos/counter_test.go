package chaos

import (
	"crypto/rand"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// visits returns the counter, and the revision of its last change.
func visits(etcd *clientv3.Client) (count int, revision int64) {
	for _, pair := range get(etcd, "visits").Kvs {
		count, _ = strconv.Atoi(string(pair.Value))
		revision = pair.ModRevision
	}
	return count, revision
}

// count counts a visit. The wrong client does not look whether a failed attempt was applied.
func count(etcd *clientv3.Client, looks bool) {
	receipt := "counted/" + rand.Text()
	for ; ; time.Sleep(pause) {
		before, revision := visits(etcd)
		if looks && get(etcd, receipt).Count > 0 {
			return
		}
		isUnchanged := clientv3.Compare(clientv3.ModRevision("visits"), "=", revision)
		answer, err := txn(etcd, isUnchanged, clientv3.OpPut("visits", strconv.Itoa(before+1)), clientv3.OpPut(receipt, ""))
		if err == nil && answer.Succeeded {
			return
		}
	}
}

func TestCounterWrong(t *testing.T) { visitsCountOnce(start(t), false) }
func TestCounterRight(t *testing.T) { visitsCountOnce(start(t), true) }

func visitsCountOnce(s scene, looks bool) {
	etcd, expected := s.connect(), 0
	s.work(func() {
		count(etcd, looks)
		expected++
	})
	if counted, _ := visits(etcd); counted != expected {
		s.Errorf("BUG: %d visits are counted as %d", expected, counted)
	}
}
