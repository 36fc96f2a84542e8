package soak

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

var duration = flag.Duration("duration", 30*time.Minute, "how long the clients run")

const (
	leases        = 500
	leaseTTL      = 20
	faultInterval = 10 * time.Second
	pauseDuration = 3 * time.Second
)

// outcome counts what the clients of one cluster have done and lost.
type outcome struct {
	keptLeases, locks, lostSessions, overlaps, events, lostEvents atomic.Int64
	// The samples of the member that is never restarted.
	residentMB, descriptors []int
}

// Clients with leases, locks and watches run against Kvorum and etcd at the same time, while
// members restart, links pause and tokens end.
func TestSoak(t *testing.T) {
	var etcd, kvorum outcome
	var both sync.WaitGroup
	for i, result := range []*outcome{&etcd, &kvorum} {
		both.Go(func() { t.Run(programs[i], func(t *testing.T) { soak(t, programs[i], result) }) })
	}
	both.Wait()
	if kvorum.locks.Load() == 0 || kvorum.events.Load() == 0 {
		t.Error("the clients have done nothing")
	}
	if kvorum.overlaps.Load() > 0 || kvorum.lostEvents.Load() > 0 {
		t.Error("a lock had two holders, or a watch has missed events")
	}
	if kvorum.keptLeases.Load() < etcd.keptLeases.Load() ||
		kvorum.lostSessions.Load() > etcd.lostSessions.Load() {
		t.Error("leases are lost that etcd keeps")
	}
	if early, late := medians(kvorum.residentMB); late > early*5/4+10 {
		t.Errorf("memory has grown from %d MB to %d MB", early, late)
	}
	if early, late := medians(kvorum.descriptors); late > early+5 {
		t.Errorf("descriptors have grown from %d to %d", early, late)
	}
}

// medians are those of the second quarter of the samples, and of the last.
func medians(samples []int) (early, late int) {
	quarter := len(samples) / 4
	if quarter == 0 {
		return 0, 0
	}
	median := func(start int) int {
		return slices.Sorted(slices.Values(samples[start : start+quarter]))[quarter/2]
	}
	return median(quarter), median(3 * quarter)
}

func soak(t *testing.T, program string, result *outcome) {
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte("the key of the tokens of this test"), 0o600))
	members := startCluster(t, program, time.Millisecond, "--bcrypt-cost=4",
		"--auto-compaction-retention=2m", "--auth-token=jwt,sign-method=HS256,ttl=30s,priv-key="+secret)
	config := clientv3.Config{DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 5 * time.Second}
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, m.clients.address)
	}
	enableAuth(t, connect(t, config))
	config.Username, config.Password = "root", "pw"
	root := connect(t, config)
	config.Username = "app"

	running, stop := context.WithTimeout(t.Context(), *duration)
	defer stop()
	holding, release := context.WithCancel(t.Context())
	defer release()
	holder := connect(t, config)
	var kept, holders atomic.Int64
	for range leases {
		keep(holding, holder, leaseTTL, &kept)
	}
	var clients sync.WaitGroup
	for range 4 {
		client := connect(t, config)
		clients.Go(func() { takeLocks(running, client, &holders, result) })
	}
	var seen [3]atomic.Int64
	for i := range seen {
		// The last watcher stalls now and then.
		go watch(holding, connect(t, config), time.Duration(i/2)*30*time.Second, &seen[i], result)
	}
	writer := connect(t, config)
	clients.Go(func() {
		for value := string(make([]byte, 1000)); running.Err() == nil; time.Sleep(50 * time.Millisecond) {
			retry(running, func(ctx context.Context) error { return errorOf(writer.Put(ctx, "app/k", value)) })
		}
	})

	for round := 0; running.Err() == nil; round++ {
		next := time.After(faultInterval)
		inject(t, round, members, root)
		<-next
		result.sample(members[0].process.Process.Pid)
		if round%18 == 17 {
			t.Logf("%v: %d locks, %d events", time.Duration(round+1)*faultInterval, result.locks.Load(), result.events.Load())
		}
	}
	clients.Wait()
	var last *clientv3.GetResponse
	must(t, retry(holding, func(ctx context.Context) (err error) {
		last, err = writer.Get(ctx, "app/k")
		return err
	}))
	for i := range seen {
		for start := time.Now(); seen[i].Load() < last.Kvs[0].Version && time.Since(start) < time.Minute; {
			time.Sleep(100 * time.Millisecond)
		}
		result.lostEvents.Add(max(0, last.Kvs[0].Version-seen[i].Load()))
	}
	result.keptLeases.Store(kept.Load())
	t.Logf("%d of %d leases kept; %d locks, %d with two holders, %d sessions lost; %d events, %d lost",
		result.keptLeases.Load(), leases, result.locks.Load(), result.overlaps.Load(),
		result.lostSessions.Load(), result.events.Load(), result.lostEvents.Load())
	early, late := medians(result.residentMB)
	first, final := medians(result.descriptors)
	t.Logf("%d MB, later %d MB; %d descriptors, later %d", early, late, first, final)
}

func errorOf[T any](_ T, err error) error { return err }

func enableAuth(t *testing.T, client *clientv3.Client) {
	ctx := t.Context()
	for _, name := range []string{"root", "app"} {
		must(t, errorOf(client.UserAdd(ctx, name, "pw")))
		must(t, errorOf(client.RoleAdd(ctx, name)))
		must(t, errorOf(client.UserGrantRole(ctx, name, name)))
	}
	readWrite := clientv3.PermissionType(clientv3.PermReadWrite)
	must(t, errorOf(client.RoleGrantPermission(ctx, "app", "app/", "app0", readWrite)))
	must(t, errorOf(client.AuthEnable(ctx)))
	client.Close()
}

// inject causes the fault of a round. The first member is never restarted.
func inject(t *testing.T, round int, members []*member, root *clientv3.Client) {
	anyone, other := members[round/6%3], members[1+round/6%2]
	switch round % 6 {
	case 0:
		other.stop(syscall.SIGTERM)
		other.start(t)
	case 1:
		anyone.peers.pause(pauseDuration)
	case 2:
		other.stop(syscall.SIGKILL)
		time.Sleep(pauseDuration)
		other.start(t)
	case 3:
		anyone.clients.pause(pauseDuration)
	case 4:
		must(t, anyone.process.Process.Signal(syscall.SIGSTOP))
		time.Sleep(pauseDuration)
		must(t, anyone.process.Process.Signal(syscall.SIGCONT))
	case 5:
		// A change of roles ends all signed tokens.
		read := clientv3.PermissionType(clientv3.PermRead)
		must(t, retry(t.Context(), func(ctx context.Context) error {
			return errorOf(root.RoleGrantPermission(ctx, "app", fmt.Sprint("other/", round), "", read))
		}))
	}
}

// takeLocks takes one lock again and again, with a new session whenever it has lost one.
func takeLocks(ctx context.Context, client *clientv3.Client, holders *atomic.Int64, result *outcome) {
	for ctx.Err() == nil {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(leaseTTL), concurrency.WithContext(ctx))
		if err != nil {
			time.Sleep(time.Second)
			continue
		}
		mutex := concurrency.NewMutex(session, "app/lock")
		for session.Ctx().Err() == nil {
			if mutex.Lock(session.Ctx()) == nil {
				if holders.Add(1) > 1 {
					result.overlaps.Add(1)
				}
				result.locks.Add(1)
				time.Sleep(100 * time.Millisecond)
				holders.Add(-1)
			}
			// A failed call may have left the key, too.
			key := fmt.Sprintf("app/lock/%x", session.Lease())
			retry(ctx, func(ctx context.Context) error { return errorOf(client.Delete(ctx, key)) })
		}
		if ctx.Err() == nil {
			result.lostSessions.Add(1)
		}
	}
}

// watch checks that the versions of one key arrive without gaps. It stalls after every 2000th.
func watch(ctx context.Context, client *clientv3.Client, stall time.Duration, seen *atomic.Int64, result *outcome) {
	for revision := int64(1); ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		// etcd's client gives up a watch that is refused for its token.
		stream, cancel := context.WithCancel(ctx)
		for response := range client.Watch(stream, "app/k", clientv3.WithRev(revision)) {
			revision = max(revision, response.CompactRevision)
			for _, event := range response.Events {
				if event.Kv.Version != seen.Swap(event.Kv.Version)+1 {
					result.lostEvents.Add(1)
				}
				result.events.Add(1)
				revision = event.Kv.ModRevision + 1
				if event.Kv.Version%2000 == 0 {
					time.Sleep(stall)
				}
			}
		}
		cancel()
	}
}

// sample records the memory and the descriptors of a process, where the system shows them.
func (o *outcome) sample(pid int) {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	descriptors, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return
	}
	var size, resident int
	fmt.Sscan(string(statm), &size, &resident)
	o.residentMB = append(o.residentMB, resident*os.Getpagesize()/1e6)
	o.descriptors = append(o.descriptors, len(descriptors))
}
