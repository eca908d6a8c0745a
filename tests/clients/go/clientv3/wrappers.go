// The packages that wrap a client: leasing, namespace, ordering and mirror.

package main

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.etcd.io/etcd/client/v3/ordering"

	. "clients/harness"
)

func leasingInvalidatesCaches(ctx context.Context) {
	reader, closeReader, err := leasing.NewKV(Connect(ctx, Members[0]), "owners/")
	Check(err)
	defer closeReader()
	writer, closeWriter, err := leasing.NewKV(Connect(ctx, Members[1]), "owners/")
	Check(err)
	defer closeWriter()
	Must(writer.Put(ctx, "cached", "1"))
	Equal(read(ctx, reader, "cached"), "cached=1")
	Equal(read(ctx, Connect(ctx, Members[2]), "owners/cached"), "owners/cached=")
	Must(reader.Put(ctx, "cached", "2"))
	Equal(read(ctx, reader, "cached"), "cached=2")
	Must(writer.Put(ctx, "cached", "3"))
	Equal(read(ctx, reader, "cached"), "cached=3")
}

func namespacesAddTheirPrefix(ctx context.Context) {
	client := Connect(ctx, Members...)
	kv := namespace.NewKV(client.KV, "space/")
	start := Must(kv.Put(ctx, "a", "1")).Header.Revision
	Must(kv.Txn(ctx).Then(clientv3.OpPut("b", "2")).Commit())
	Equal(read(ctx, kv, "", clientv3.WithFromKey()), "a=1 b=2")
	Equal(read(ctx, client, "space/", clientv3.WithPrefix()), "space/a=1 space/b=2")
	watcher := namespace.NewWatcher(client.Watcher, "space/")
	watch := watcher.Watch(ctx, "a", clientv3.WithFromKey(), clientv3.WithRev(start))
	expectEvents(ctx, watch, "PUT a=1", "PUT b=2")
}

func orderingSeesNoOlderRevision(ctx context.Context) {
	client := Connect(ctx, Members...)
	// A member that is behind has to show that in its header, so that the read is repeated.
	repeat := func(clientv3.Op, clientv3.OpResponse, int64) error { return nil }
	kv := ordering.NewKV(client.KV, repeat)
	for round := range 20 {
		Must(kv.Put(ctx, "ordered", fmt.Sprint(round)))
		Equal(read(ctx, kv, "ordered"), fmt.Sprint("ordered=", round))
		Equal(read(ctx, kv, "ordered", clientv3.WithSerializable()), fmt.Sprint("ordered=", round))
	}
}

func mirrorsCopyAndFollow(ctx context.Context) {
	// The library copies in pages of 1,000 keys.
	const keys, keysPerBatch = 1200, 100
	client := Connect(ctx, Members...)
	for first := 0; first < keys; first += keysPerBatch {
		var puts []clientv3.Op
		for number := range keysPerBatch {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("mirror/%04d", first+number), "x"))
		}
		Must(client.Txn(ctx).Then(puts...).Commit())
	}
	syncer := mirror.NewSyncer(client, "mirror/", 0)
	pages, failures := syncer.SyncBase(ctx)
	Must(client.Delete(ctx, "mirror/1100"))
	Must(client.Put(ctx, "mirror/new", "y"))
	copied := 0
	for page := range pages {
		for _, pair := range page.Kvs {
			Equal(string(pair.Key), fmt.Sprintf("mirror/%04d", copied))
			copied++
		}
	}
	Check(<-failures)
	Equal(copied, keys)
	expectEvents(ctx, syncer.SyncUpdates(ctx), "DELETE mirror/1100=", "PUT mirror/new=y")
}
