package chaos

import (
	"fmt"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// follow keeps the keys below workers/ in a cache. The wrong client goes on after a compaction.
func follow(etcd *clientv3.Client, cache *sync.Map, listsAgain bool) {
	for next := int64(0); etcd.Ctx().Err() == nil; {
		if next == 0 || listsAgain {
			list := get(etcd, "workers/", clientv3.WithPrefix())
			if list == nil {
				return
			}
			for _, pair := range list.Kvs {
				cache.Store(string(pair.Key), true)
			}
			next = list.Header.Revision + 1
		}
		for response := range etcd.Watch(etcd.Ctx(), "workers/", clientv3.WithPrefix(), clientv3.WithRev(next)) {
			next = max(next, response.CompactRevision)
			for _, event := range response.Events {
				cache.Store(string(event.Kv.Key), true)
			}
		}
	}
}

func TestWatchWrong(t *testing.T) { cacheHasAllWorkers(start(t), false) }
func TestWatchRight(t *testing.T) { cacheHasAllWorkers(start(t), true) }

func cacheHasAllWorkers(s scene, listsAgain bool) {
	var cache sync.Map
	go follow(s.connect(), &cache, listsAgain)
	etcd, count := s.connect(), 0
	s.work(func() {
		count++
		put(etcd, fmt.Sprint("workers/", count), "")
	})
	has := func(key string) bool { _, found := cache.Load(key); return found }
	workers := get(etcd, "workers/", clientv3.WithPrefix()).Kvs
	if !eventually(func() bool { put(etcd, "workers/last", ""); return has("workers/last") }) {
		s.Fatal("the cache does not catch up")
	}
	for _, pair := range workers {
		if !has(string(pair.Key)) {
			s.Fatal("BUG: the cache lacks", string(pair.Key))
		}
	}
}
