// The package concurrency: mutexes, elections and software transactional memory.

package main

import (
	"context"
	"strconv"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	. "clients/harness"
)

func session(ctx context.Context, member string) *concurrency.Session {
	return Must(concurrency.NewSession(Connect(ctx, member), concurrency.WithTTL(600)))
}

func mutexesExclude(ctx context.Context) {
	holder, client := session(ctx, Members[0]), Connect(ctx, Members...)
	Must(client.Put(ctx, "counter", "0"))
	Check(concurrency.NewMutex(holder, "mutex").Lock(ctx))
	var workers sync.WaitGroup
	for _, member := range Members {
		mutex := concurrency.NewMutex(session(ctx, member), "mutex")
		Fails(mutex.TryLock(ctx), concurrency.ErrLocked)
		workers.Go(func() {
			for range 5 {
				Check(mutex.Lock(ctx))
				count := Must(strconv.Atoi(string(Must(client.Get(ctx, "counter")).Kvs[0].Value)))
				Must(client.Put(ctx, "counter", strconv.Itoa(count+1)))
				Check(mutex.Unlock(ctx))
			}
		})
	}
	// The first holder never unlocks: the mutex ends with its lease.
	Check(holder.Close())
	workers.Wait()
	Equal(read(ctx, client, "counter"), "counter=15")
}

func electionsHandOver(ctx context.Context) {
	first := concurrency.NewElection(session(ctx, Members[0]), "election")
	second := concurrency.NewElection(session(ctx, Members[1]), "election")
	observer := concurrency.NewElection(session(ctx, Members[2]), "election")
	Fails(ErrorOf(observer.Leader(ctx)), concurrency.ErrElectionNoLeader)
	Check(first.Campaign(ctx, "first"))
	leaders := observer.Observe(ctx)
	Equal(string(Next(ctx, leaders).Kvs[0].Value), "first")
	elected := make(chan error, 1)
	go func() { elected <- second.Campaign(ctx, "second") }()
	Check(first.Proclaim(ctx, "still first"))
	Equal(string(Next(ctx, leaders).Kvs[0].Value), "still first")
	Equal(len(elected), 0)
	Check(first.Resign(ctx))
	Check(Next(ctx, elected))
	Equal(string(Next(ctx, leaders).Kvs[0].Value), "second")
}

func transfersKeepTheSum(ctx context.Context) {
	client := Connect(ctx, Members...)
	Must(client.Put(ctx, "stm/from", "100"))
	Must(client.Put(ctx, "stm/to", "0"))
	transfer := func(stm concurrency.STM) error {
		stm.Put("stm/from", strconv.Itoa(Must(strconv.Atoi(stm.Get("stm/from")))-1))
		stm.Put("stm/to", strconv.Itoa(Must(strconv.Atoi(stm.Get("stm/to")))+1))
		return nil
	}
	var workers sync.WaitGroup
	for number, level := range []concurrency.Isolation{
		concurrency.SerializableSnapshot, concurrency.Serializable, concurrency.RepeatableReads,
	} {
		// An STM reads without a quorum: its second key at the revision of the first, or with
		// RepeatableReads both keys. So it stays with one member, which must have the puts above.
		one := Connect(ctx, Members[number])
		Equal(read(ctx, one, "stm/", clientv3.WithPrefix(), clientv3.WithKeysOnly()), "stm/from= stm/to=")
		workers.Go(func() {
			for range 10 {
				Must(concurrency.NewSTM(one, transfer, concurrency.WithIsolation(level)))
			}
		})
	}
	workers.Wait()
	Equal(read(ctx, client, "stm/", clientv3.WithPrefix()), "stm/from=70 stm/to=30")
}
