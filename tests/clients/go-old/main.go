// Command old uses releases of Go's client library that long-lived programs still contain: 3.4 from
// v3.4.mod with the build tag etcd34, and 3.5.0 from go.mod, as in kube-apiserver 1.23 and
// CoreDNS 1.8. Each has the gRPC library of its time. ../python/harness.py describes the dialogue
// with the test that starts it.
package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

// How long the program may take on a busy machine.
const timeout = 3 * time.Minute

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	addresses := os.Args[1:]
	var urls []string
	for _, address := range addresses {
		urls = append(urls, "http://"+address)
	}
	// Release 3.5.0 puts the endpoints into the header :authority, just as they are given.
	for _, endpoints := range [][]string{addresses[:1], urls[:1], addresses, urls} {
		fmt.Println("case", endpoints)
		keysLeasesAndWatches(ctx, connect(endpoints))
	}
	fmt.Println("case a killed leader")
	aWatchSurvivesTheLeader(ctx, connect(urls))
}

func keysLeasesAndWatches(ctx context.Context, etcd *client) {
	defer etcd.Close()
	lease, err := etcd.Grant(ctx, 60)
	check(err)
	put, err := etcd.Put(ctx, "key", "one", withLease(lease.ID))
	check(err)
	events := etcd.Watch(withRequireLeader(ctx), "key", withRev(put.Header.Revision))
	equal(string((<-events).Events[0].Kv.Value), "one")

	isOne := compare(value("key"), "=", "one")
	txn, err := etcd.Txn(ctx).If(isOne).Then(opPut("key", "two", withLease(lease.ID))).Commit()
	check(err)
	equal(txn.Succeeded, true)
	equal(string((<-events).Events[0].Kv.Value), "two")
	keys, err := etcd.Get(ctx, "key", withKeysOnly())
	check(err)
	equal(keys.Kvs[0].Lease, int64(lease.ID))

	renewed, err := etcd.KeepAliveOnce(ctx, lease.ID)
	check(err)
	equal(renewed.TTL, int64(60))
	_, err = etcd.Revoke(ctx, lease.ID)
	check(err)
	equal((<-events).Events[0].Type.String(), "DELETE")
}

func aWatchSurvivesTheLeader(ctx context.Context, etcd *client) {
	defer etcd.Close()
	put, err := etcd.Put(ctx, "watched", "before")
	check(err)
	events := etcd.Watch(ctx, "watched", withRev(put.Header.Revision+1))
	fmt.Println("kill leader")
	var member int
	_, err = fmt.Scanf("done %d\n", &member)
	check(err)
	// A put that reached the dead leader fails, and the library does not repeat it.
	for {
		attempt, cancel := context.WithTimeout(ctx, 10*time.Second)
		_, err = etcd.Put(attempt, "watched", "after")
		cancel()
		if err == nil {
			break
		}
		check(ctx.Err())
	}
	equal(string((<-events).Events[0].Kv.Value), "after")
}

func connect(endpoints []string) *client {
	etcd, err := newClient(config{Endpoints: endpoints, DialTimeout: timeout})
	check(err)
	return etcd
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func equal[T comparable](found, expected T) {
	if found != expected {
		panic(fmt.Sprintf("expected %v, found %v", expected, found))
	}
}
