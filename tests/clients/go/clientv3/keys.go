// Keys, transactions, watches and leases.

package main

import (
	"context"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	. "clients/harness"
)

// read returns the pairs that a Get finds, as "a=1 b=2".
func read(ctx context.Context, kv clientv3.KV, key string, options ...clientv3.OpOption) string {
	var pairs []string
	for _, pair := range Must(kv.Get(ctx, key, options...)).Kvs {
		pairs = append(pairs, fmt.Sprintf("%s=%s", pair.Key, pair.Value))
	}
	return strings.Join(pairs, " ")
}

// expectEvents checks the next events of a watch, each given as "PUT a=1".
func expectEvents(ctx context.Context, watch clientv3.WatchChan, expected ...string) {
	var seen []string
	for len(seen) < len(expected) {
		response := Next(ctx, watch)
		Check(response.Err())
		for _, event := range response.Events {
			seen = append(seen, fmt.Sprintf("%s %s=%s", event.Type, event.Kv.Key, event.Kv.Value))
		}
	}
	Equal(strings.Join(seen, ", "), strings.Join(expected, ", "))
}

func pairsAreWrittenAndRead(ctx context.Context) {
	client, prefix := Connect(ctx, Members...), clientv3.WithPrefix()
	first := Must(client.Put(ctx, "kv/a", "1")).Header.Revision
	Equal(string(Must(client.Put(ctx, "kv/a", "2", clientv3.WithPrevKV())).PrevKv.Value), "1")
	Must(client.Put(ctx, "kv/b", "9"))
	Must(client.Put(ctx, "kv/c", "5"))
	byValue := clientv3.WithSort(clientv3.SortByValue, clientv3.SortDescend)
	Equal(read(ctx, client, "kv/", prefix), "kv/a=2 kv/b=9 kv/c=5")
	Equal(read(ctx, client, "kv/", prefix, clientv3.WithRev(first)), "kv/a=1")
	Equal(read(ctx, client, "kv/", prefix, byValue, clientv3.WithLimit(2)), "kv/b=9 kv/c=5")
	Equal(read(ctx, client, "kv/", clientv3.WithLastCreate()...), "kv/c=5")
	Equal(read(ctx, client, "kv/b", clientv3.WithKeysOnly()), "kv/b=")
	Equal(Must(client.Get(ctx, "kv/", prefix, clientv3.WithCountOnly())).Count, 3)
	Equal(Must(client.Delete(ctx, "kv/", prefix)).Deleted, 3)
	Fails(ErrorOf(client.Put(ctx, "", "x")), rpctypes.ErrEmptyKey)
	tooLarge := strings.Repeat("x", 1600<<10)
	Fails(ErrorOf(client.Put(ctx, "kv/a", tooLarge)), rpctypes.ErrRequestTooLarge)
}

func transactionsChoose(ctx context.Context) {
	client := Connect(ctx, Members...)
	isAbsent := clientv3.Compare(clientv3.CreateRevision("txn"), "=", 0)
	isOne := clientv3.Compare(clientv3.Value("txn"), "=", "1")
	put := clientv3.OpPut("txn", "1")
	Equal(Must(client.Txn(ctx).If(isAbsent).Then(put).Commit()).Succeeded, true)
	nested := clientv3.OpTxn([]clientv3.Cmp{isOne}, []clientv3.Op{clientv3.OpPut("txn", "2")}, nil)
	reply := Must(client.Txn(ctx).If(isAbsent).Else(nested, clientv3.OpGet("txn")).Commit())
	Equal(reply.Succeeded, false)
	Equal(reply.Responses[0].GetResponseTxn().Succeeded, true)
	Equal(string(reply.Responses[1].GetResponseRange().Kvs[0].Value), "2")
	Fails(ErrorOf(client.Txn(ctx).Then(put, put).Commit()), rpctypes.ErrDuplicateKey)
}

func compactionRemovesHistory(ctx context.Context) {
	client := Connect(ctx, Members[0])
	atFirst := clientv3.WithRev(Must(client.Put(ctx, "compact", "1")).Header.Revision)
	last := Must(client.Put(ctx, "compact", "2")).Header.Revision
	Must(client.Compact(ctx, last, clientv3.WithCompactPhysical()))
	Fails(ErrorOf(client.Get(ctx, "compact", atFirst)), rpctypes.ErrCompacted)
	Fails(ErrorOf(client.Get(ctx, "compact", clientv3.WithRev(last+100))), rpctypes.ErrFutureRev)
	Equal(Next(ctx, client.Watch(ctx, "compact", atFirst)).CompactRevision, last)
}

func leasesEndWithTheirKeys(ctx context.Context) {
	client := Connect(ctx, Members...)
	kept := Must(client.Grant(ctx, 600)).ID
	start := Must(client.Put(ctx, "lease/kept", "1", clientv3.WithLease(kept))).Header.Revision
	watch := client.Watch(ctx, "lease/", clientv3.WithPrefix(), clientv3.WithRev(start+1))
	Equal(Next(ctx, Must(client.KeepAlive(ctx, kept))).TTL, 600)
	// On a busy machine, a short lease can expire before its key is written.
	Eventually(ctx, func(context.Context) bool {
		short := Must(client.Grant(ctx, 1)).ID
		return ErrorOf(client.Put(ctx, "lease/short", "2", clientv3.WithLease(short))) == nil
	})
	expectEvents(ctx, watch, "PUT lease/short=2", "DELETE lease/short=")
	for _, member := range Members {
		one := Connect(ctx, member)
		Equal(Must(one.KeepAliveOnce(ctx, kept)).TTL, 600)
		about := Must(one.TimeToLive(ctx, kept, clientv3.WithAttachedKeys()))
		Equal(fmt.Sprintf("%d %s", about.GrantedTTL, about.Keys), "600 [lease/kept]")
	}
	Must(client.Revoke(ctx, kept))
	expectEvents(ctx, watch, "DELETE lease/kept=")
	Fails(ErrorOf(client.Revoke(ctx, kept)), rpctypes.ErrLeaseNotFound)
}
