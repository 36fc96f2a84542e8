package soak

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// leaderAndFollower returns a client of each.
func leaderAndFollower(t *testing.T, members []*member) map[string]*clientv3.Client {
	clients := map[string]*clientv3.Client{}
	for _, m := range members {
		client := connect(t, clientv3.Config{Endpoints: []string{m.address}})
		status, err := client.Status(t.Context(), m.address)
		must(t, err)
		if status.Leader == status.Header.MemberId {
			clients["leader"] = client
		} else {
			clients["follower"] = client
		}
	}
	return clients
}

// One client keeps 20,000 leases of 10 s for three times as long, on members 10 ms apart. It also
// measures how many renewals one stream gets in a second.
func TestRenewals(t *testing.T) {
	const leases, callers, ttl = 20_000, 200, 10
	for _, program := range programs {
		t.Run(program+"/without delay", func(t *testing.T) {
			client := leaderAndFollower(t, startCluster(t, program, 0))["leader"]
			t.Logf("%.0f renewals a second", renewalsPerSecond(t, client))
		})
		for _, role := range []string{"leader", "follower"} {
			t.Run(program+"/"+role, func(t *testing.T) {
				client := leaderAndFollower(t, startCluster(t, program, 10*time.Millisecond))[role]
				rate := renewalsPerSecond(t, client)
				var kept atomic.Int64
				var grants sync.WaitGroup
				for range callers {
					grants.Go(func() {
						for range leases / callers {
							keep(t.Context(), client, ttl, &kept)
						}
					})
				}
				grants.Wait()
				time.Sleep(3 * ttl * time.Second)
				t.Logf("%d of %d leases kept; %.0f renewals a second", kept.Load(), leases, rate)
				if program == "KVORUM" && kept.Load() < leases {
					t.Fail()
				}
			})
		}
	}
}

// keep grants a lease and renews it. It counts in kept until the client gives it up.
func keep(ctx context.Context, client *clientv3.Client, ttl int64, kept *atomic.Int64) {
	lease, err := client.Grant(ctx, ttl)
	if err != nil {
		return
	}
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		return
	}
	kept.Add(1)
	go func() {
		for range renewals {
		}
		kept.Add(-1)
	}()
}

// renewalsPerSecond sends renewals on one stream for five seconds, without waiting for answers.
func renewalsPerSecond(t *testing.T, client *clientv3.Client) float64 {
	const duration = 5 * time.Second
	lease, err := client.Grant(t.Context(), 60)
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	stream, err := pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx)
	must(t, err)
	go func() {
		for stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}) == nil {
		}
	}()
	answers := 0
	for _, err := stream.Recv(); err == nil; _, err = stream.Recv() {
		answers++
	}
	return float64(answers) / duration.Seconds()
}
