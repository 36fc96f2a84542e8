// A watch that does not list again. The first test fails, and the second passes:
//
//	kvorum test -- go test ./server/client-bugs
package clientbugs

import (
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// follow lists the keys with a prefix, and reports them and all later ones until its watch ends.
func follow(ctx context.Context, etcd *clientv3.Client, prefix string, found chan<- string) {
	list, err := etcd.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return
	}
	next := clientv3.WithRev(list.Header.Revision + 1)
	watch := etcd.Watch(ctx, prefix, clientv3.WithPrefix(), next)
	for _, pair := range list.Kvs {
		found <- string(pair.Key)
	}
	for response := range watch {
		for _, event := range response.Events {
			found <- string(event.Kv.Key)
		}
	}
}

func wrong(ctx context.Context, etcd *clientv3.Client, prefix string, found chan<- string) {
	follow(ctx, etcd, prefix, found)
}

func right(ctx context.Context, etcd *clientv3.Client, prefix string, found chan<- string) {
	for ctx.Err() == nil {
		follow(ctx, etcd, prefix, found)
	}
}

func TestWrong(t *testing.T) { compactUnder(t, wrong) }
func TestRight(t *testing.T) { compactUnder(t, right) }

func compactUnder(t *testing.T, cache func(context.Context, *clientv3.Client, string, chan<- string)) {
	etcd, err := clientv3.NewFromURLs(strings.Split(os.Getenv("ETCD_ENDPOINTS"), ","))
	if err != nil {
		t.Fatal(err)
	}
	defer etcd.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	prefix, found := t.Name()+"/", make(chan string, 10)
	go func() {
		cache(ctx, etcd, prefix, found)
		close(found)
	}()
	putAndFind := func(name string) {
		if _, err := etcd.Put(ctx, prefix+name, ""); err != nil {
			t.Fatal(err)
		}
		for key := range found {
			if key == prefix+name {
				return
			}
		}
		t.Fatal("the cache lacks", name)
	}
	putAndFind("a")
	fault(t, "compact")
	putAndFind("b")
}

// fault causes a fault, and returns the name of the member that it has hit.
func fault(t *testing.T, words string) string {
	response, err := http.Post(os.Getenv("KVORUM_FAULTS"), "text/plain", strings.NewReader(words))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(words, string(text), err)
	}
	return string(text)
}
