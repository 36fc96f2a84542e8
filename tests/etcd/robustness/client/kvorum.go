// Adds many prefix watches that are behind to each history, because Kvorum serves those by one
// shared pass over the history. This file is added to etcd's client package.

package client

import (
	"context"
	"fmt"
	"math/rand"
	"sync"
	"time"
)

const (
	// laggingWatches begin together, and last for laggingTime.
	laggingWatches = 50
	laggingTime    = time.Second
	// maxLag is the number of revisions by which a watch may begin behind the member.
	maxLag = 500
)

// watchFromBehind opens rounds of recorded watches, until the returned function is called.
func watchFromBehind(ctx context.Context, c *RecordingClient) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var rounds sync.WaitGroup
	rounds.Go(func() {
		for ctx.Err() == nil {
			watchRound(ctx, c)
		}
	})
	return func() {
		cancel()
		rounds.Wait()
	}
}

func watchRound(ctx context.Context, c *RecordingClient) {
	ctx, cancel := context.WithTimeout(ctx, laggingTime)
	defer cancel()
	var watches sync.WaitGroup
	// The read fails while the member is down.
	if now, err := c.client.Get(ctx, "key"); err == nil {
		for range laggingWatches {
			// Short lags are more likely, because the traffic compacts the history.
			revision := max(1, now.Header.Revision-rand.Int63n(1+rand.Int63n(maxLag)))
			responses := c.Watch(ctx, randomPrefix(), revision, true, true, rand.Intn(2) == 0)
			watches.Go(func() {
				for range responses {
				}
			})
		}
	}
	<-ctx.Done()
	watches.Wait()
}

// randomPrefix covers all, some or none of the keys of etcd's traffic and of Kubernetes'.
func randomPrefix() string {
	prefixes := []string{
		"",
		"key",
		fmt.Sprintf("key%d", rand.Intn(20)),
		"/registry/pods/",
		fmt.Sprintf("/registry/pods/default/%c", 'a'+rand.Intn(26)),
	}
	return prefixes[rand.Intn(len(prefixes))]
}
