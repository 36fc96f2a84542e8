// Package testserver replaces k8s.io/apiserver/pkg/storage/etcd3/testserver through a Go overlay,
// so that each test starts Kvorum instead of etcd. $KVORUM is the path of the binary.
package testserver

import (
	"context"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

const patience = 30 * time.Second

// NewTestConfig returns a configuration that tests may change before they start a server.
func NewTestConfig(testing.TB) *embed.Config {
	return embed.NewConfig()
}

// RunEtcd starts a server that stops with the test, and returns a client for it.
func RunEtcd(t testing.TB, config *embed.Config) *kubernetes.Client {
	t.Helper()
	if config == nil {
		config = NewTestConfig(t)
	}
	url, peerURL := freeURLs(t)
	server := exec.Command(os.Getenv("KVORUM"), "server", "--data-dir", t.TempDir(),
		"--listen-client-urls", url, "--advertise-client-urls", url,
		"--listen-peer-urls", peerURL, "--initial-advertise-peer-urls", peerURL,
		"--watch-progress-notify-interval", config.WatchProgressNotifyInterval.String())
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	client, err := kubernetes.New(clientv3.Config{Endpoints: []string{url}, DialTimeout: patience})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for {
		if _, err = client.KV.Get(ctx, "ready"); err == nil {
			break
		}
		if ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	// The tests assert on the recorded requests.
	recorder := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.KV = storagetesting.NewKVRecorder(client.KV, recorder)
	client.Kubernetes = recorder
	return client
}

// freeURLs keeps both ports open until it returns, so that they differ.
func freeURLs(t testing.TB) (string, string) {
	var urls [2]string
	for i := range urls {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		urls[i] = "http://" + listener.Addr().String()
	}
	return urls[0], urls[1]
}
