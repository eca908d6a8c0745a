// Command contender takes a lock repeatedly for the test faults::locks, whose file history.rs
// describes the output. It keeps the lock briefly, or as long as the file CONTENDER_KEEP exists.
//
// With ETCD_LOCK_KEY set, it is the command of `etcdctl lock`, and only reports that it runs.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"clients/harness"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"golang.org/x/sys/unix"
)

const (
	claimInterval = 100 * time.Millisecond
	claimsMin     = 2
)

func main() {
	if key := os.Getenv("ETCD_LOCK_KEY"); key != "" {
		hold(context.Background(), key, os.Getenv("ETCD_LOCK_REV"))
		return
	}
	endpoints := strings.Split(os.Getenv("CONTENDER_ENDPOINTS"), ",")
	client := harness.Connect(context.Background(), endpoints...)
	ttl := harness.Must(strconv.Atoi(os.Getenv("CONTENDER_TTL")))
	for {
		if err := contend(client, ttl); err != nil {
			log.Print(err)
			time.Sleep(claimInterval)
		}
	}
}

func contend(client *clientv3.Client, ttl int) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttl))
	if err != nil {
		return err
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, os.Getenv("CONTENDER_LOCK"))
	if err := mutex.Lock(session.Ctx()); err != nil {
		return err
	}
	hold(session.Ctx(), mutex.Key(), fmt.Sprint(mutex.Header().Revision))
	return mutex.Unlock(session.Ctx())
}

func hold(ctx context.Context, key, token string) {
	for claims := 0; ctx.Err() == nil; claims++ {
		var now unix.Timespec
		harness.Check(unix.ClockGettime(unix.CLOCK_MONOTONIC, &now))
		if _, err := os.Stat(os.Getenv("CONTENDER_KEEP")); err != nil && claims >= claimsMin {
			return
		}
		fmt.Println("claim", key, token, now.Nano(), now.Nano())
		time.Sleep(claimInterval)
	}
}
