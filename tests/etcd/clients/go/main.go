// Makes ordinary calls with etcd's Go client, and prints what they answer. It compiles with the
// version of tests/go.mod, and with those of the module files beside it.
//
//	main PREFIX ENDPOINTS [CA_FILE]
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	etcd "go.etcd.io/etcd/client/v3"
)

func main() {
	key, leased := os.Args[1]+"key", os.Args[1]+"leased"
	config := etcd.Config{Endpoints: strings.Split(os.Args[2], ",")}
	if len(os.Args) > 3 {
		config.TLS = must(transport.TLSInfo{TrustedCAFile: os.Args[3]}.ClientConfig())
	}
	client := must(etcd.New(config))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	put := must(client.Put(ctx, key, "one"))
	fmt.Printf("get %s\n", must(client.Get(ctx, key)).Kvs[0].Value)

	watch := client.Watch(ctx, key, etcd.WithRev(put.Header.Revision+1), etcd.WithCreatedNotify())
	fmt.Println("created", (<-watch).Created)
	isOne := etcd.Compare(etcd.Value(key), "=", "one")
	txn := must(client.Txn(ctx).If(isOne).Then(etcd.OpPut(key, "two")).Commit())
	fmt.Println("txn", txn.Succeeded)
	fmt.Printf("event %s\n", (<-watch).Events[0].Kv.Value)

	lease := must(client.Grant(ctx, 600)).ID
	must(client.Put(ctx, leased, "", etcd.WithLease(lease)))
	fmt.Println("renewed", must(client.KeepAliveOnce(ctx, lease)).TTL)
	fmt.Println("leased", must(client.Get(ctx, leased)).Count)
	must(client.Revoke(ctx, lease))
	fmt.Println("revoked", must(client.Get(ctx, leased)).Count)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
