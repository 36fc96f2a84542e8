// Package soak keeps etcd's Go client on three members, of Kvorum and of etcd. The variables KVORUM
// and ETCD name the programs.
package soak

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// programs are the variables that name the servers, the anchor first.
var programs = []string{"ETCD", "KVORUM"}

// link forwards TCP connections with a delay in each direction, and can be paused.
type link struct {
	address string
	paused  sync.RWMutex
}

func newLink(t *testing.T, to string, delay time.Duration) *link {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	l := &link{address: listener.Addr().String()}
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			go l.forward(near, far, delay)
			go l.forward(far, near, delay)
		}
	}()
	return l
}

func (l *link) forward(from, to net.Conn, delay time.Duration) {
	type chunk struct {
		bytes []byte
		due   time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer to.Close()
		for next := range chunks {
			time.Sleep(time.Until(next.due))
			l.paused.RLock()
			l.paused.RUnlock()
			if _, err := to.Write(next.bytes); err != nil {
				from.Close()
			}
		}
	}()
	defer close(chunks)
	buffer := make([]byte, 64*1024)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{append([]byte(nil), buffer[:n]...), time.Now().Add(delay)}
	}
}

func (l *link) pause(duration time.Duration) {
	l.paused.Lock()
	defer l.paused.Unlock()
	time.Sleep(duration)
}

type member struct {
	// The member's own address for clients.
	address string
	// The links that lead to the member.
	clients, peers *link
	args           []string
	log            string
	process        *exec.Cmd
}

// startCluster starts three members whose messages to each other take this long.
func startCluster(t *testing.T, variable string, delay time.Duration, flags ...string) []*member {
	program := []string{os.Getenv(variable)}
	if variable == "KVORUM" {
		program = append(program, "server")
	}
	dir := t.TempDir()
	var members []*member
	var initial []string
	for _, name := range []string{"a", "b", "c"} {
		client, peer := freeAddress(t), freeAddress(t)
		m := &member{address: client, log: filepath.Join(dir, name+".log")}
		m.clients, m.peers = newLink(t, client, 0), newLink(t, peer, delay)
		m.args = append(m.args, program...)
		m.args = append(m.args, "--name="+name, "--data-dir="+filepath.Join(dir, name),
			"--listen-client-urls=http://"+client, "--advertise-client-urls=http://"+client,
			"--listen-peer-urls=http://"+peer, "--initial-advertise-peer-urls=http://"+m.peers.address)
		members, initial = append(members, m), append(initial, name+"=http://"+m.peers.address)
	}
	for _, m := range members {
		m.args = append(append(m.args, "--initial-cluster="+strings.Join(initial, ",")), flags...)
		m.start(t)
		t.Cleanup(func() { m.stop(syscall.SIGKILL) })
	}
	for _, m := range members {
		client := connect(t, clientv3.Config{Endpoints: []string{m.address}})
		must(t, retry(t.Context(), func(ctx context.Context) error {
			_, err := client.Get(ctx, "ready")
			return err
		}))
		client.Close()
	}
	return members
}

func (m *member) start(t *testing.T) {
	log, err := os.OpenFile(m.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(t, err)
	defer log.Close()
	m.process = exec.Command(m.args[0], m.args[1:]...)
	m.process.Stderr = log
	must(t, m.process.Start())
}

func (m *member) stop(signal syscall.Signal) {
	m.process.Process.Signal(signal)
	m.process.Wait()
}

var ports struct {
	sync.Mutex
	last int
}

// freeAddress picks a port below the ephemeral range, which stays free while its member is down.
func freeAddress(t *testing.T) string {
	ports.Lock()
	defer ports.Unlock()
	for range 1000 {
		ports.last++
		address := fmt.Sprint("127.0.0.1:", 5000+(os.Getpid()*50+ports.last)%5000)
		if listener, err := net.Listen("tcp", address); err == nil {
			listener.Close()
			return address
		}
	}
	t.Fatal("no free port")
	return ""
}

func connect(t *testing.T, config clientv3.Config) *clientv3.Client {
	config.Logger, config.DialTimeout = zap.NewNop(), time.Minute
	client, err := clientv3.New(config)
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// retry repeats a call until it succeeds, for at most a minute.
func retry(ctx context.Context, call func(context.Context) error) (err error) {
	for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(100 * time.Millisecond) {
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		err = call(attempt)
		cancel()
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
