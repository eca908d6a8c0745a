// Command kubernetes uses the storage layer of Kubernetes' API server as a library.
package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"

	. "clients/harness"
)

func main() {
	Run(
		updatesAreGuarded,
		watchesReportProgress,
		compactionExpiresVersions,
		objectsShareLeases,
		manyObjectsAreListedInPages,
	)
}

func updatesAreGuarded(ctx context.Context) {
	store := open(ctx, "/guarded", Members...)
	created := Must(store.create(ctx, "a", 0))
	Equal(storage.IsExist(ErrorOf(store.create(ctx, "a", 0))), true)
	unchanged := &storage.Preconditions{ResourceVersion: &created}
	Check(store.mark(ctx, "a", unchanged))
	Equal(storage.IsInvalidObj(store.mark(ctx, "a", unchanged)), true)
	var writers sync.WaitGroup
	for range 20 {
		writers.Go(func() { Check(store.mark(ctx, "a", nil)) })
	}
	writers.Wait()
	var object corev1.ConfigMap
	Check(store.Get(ctx, resource+"a", storage.GetOptions{}, &object))
	Equal(len(object.Data["marks"]), 21)
	Check(store.remove(ctx, "a"))
	Equal(storage.IsNotFound(store.mark(ctx, "a", nil)), true)
}

func watchesReportProgress(ctx context.Context) {
	store := open(ctx, "/watched", Members...)
	events := store.watchAfter(ctx, Must(store.create(ctx, "before", 0)))
	created := Must(store.create(ctx, "a", 0))
	Check(store.mark(ctx, "a", nil))
	Check(store.remove(ctx, "a"))
	Equal(expectEvent(ctx, events, watch.Added).ResourceVersion, created)
	Equal(expectEvent(ctx, events, watch.Modified).Data["marks"], "x")
	Equal(expectEvent(ctx, events, watch.Deleted).Data["marks"], "x")

	// Like the API server's cache, this asks for progress until it has reached the current version.
	revision := Must(store.client.KV.Put(ctx, "unwatched", "x")).Header.Revision
	Equal(Must(store.GetCurrentResourceVersion(ctx)), uint64(revision))
	Eventually(ctx, func(context.Context) bool {
		Check(store.RequestWatchProgress(ctx))
		return len(events) > 0 &&
			expectEvent(ctx, events, watch.Bookmark).ResourceVersion == fmt.Sprint(revision)
	})
}

func compactionExpiresVersions(ctx context.Context) {
	// Another member might still serve the watch, until it has applied the compaction.
	store := open(ctx, "/compacted", Members[0])
	first := Must(store.create(ctx, "a", 0))
	Must(store.create(ctx, "b", 0))
	token := Must(store.page(ctx, 1, "")).Continue
	last := Must(store.create(ctx, "c", 0))
	revision := Must(strconv.ParseInt(last, 10, 64))
	// The second API server loses the race, and learns what the first has compacted.
	for _, wanted := range []int64{revision, revision + 1} {
		_, _, compacted, err := etcd3.Compact(ctx, store.client.Client, 0, wanted)
		Check(err)
		Equal(compacted, revision)
	}
	Equal(len(Must(store.listAt(ctx, last)).Items), 3)
	Equal(apierrors.IsResourceExpired(ErrorOf(store.listAt(ctx, first))), true)
	Equal(apierrors.IsResourceExpired(ErrorOf(store.page(ctx, 1, token))), true)
	Equal(storage.IsTooLargeResourceVersion(ErrorOf(store.listAt(ctx, "999999"))), true)
	refusal := Next(ctx, store.watchAfter(ctx, first))
	Equal(apierrors.IsResourceExpired(apierrors.FromObject(refusal.Object)), true)
}

func objectsShareLeases(ctx context.Context) {
	const daySeconds = 24 * 60 * 60
	store := open(ctx, "/leased", Members...)
	var version string
	for number := range 3 * objectsPerLease {
		version = Must(store.create(ctx, fmt.Sprint(number), daySeconds))
	}
	leases := map[int64]bool{}
	for _, pair := range Must(store.client.KV.Get(ctx, "/leased/", clientv3.WithPrefix())).Kvs {
		leases[pair.Lease] = true
	}
	Equal(len(leases), 3)
	events := store.watchAfter(ctx, version)
	// On a busy machine, a short lease can expire before its object is written.
	Eventually(ctx, func(context.Context) bool { return ErrorOf(store.create(ctx, "short", 1)) == nil })
	Equal(expectEvent(ctx, events, watch.Added).Name, "short")
	Equal(expectEvent(ctx, events, watch.Deleted).Name, "short")
}

func manyObjectsAreListedInPages(ctx context.Context) {
	const objects, writerCount, pageSize = 10_000, 50, 500
	name := func(number int) string { return fmt.Sprintf("%05d", number) }
	store := open(ctx, "/many", Members...)
	before := Must(store.GetCurrentResourceVersion(ctx))
	events := store.watchAfter(ctx, fmt.Sprint(before))
	var writers sync.WaitGroup
	for first := range writerCount {
		writers.Go(func() {
			for number := first; number < objects; number += writerCount {
				Must(store.create(ctx, name(number), 0))
			}
		})
	}
	for number := range uint64(objects) {
		Equal(expectEvent(ctx, events, watch.Added).ResourceVersion, fmt.Sprint(before+number+1))
	}
	writers.Wait()
	Equal(Must(store.Stats(ctx)).ObjectCount, objects)

	version, token := fmt.Sprint(before+objects), ""
	for listed := 0; listed < objects; {
		page := Must(store.page(ctx, pageSize, token))
		Equal(page.ResourceVersion, version)
		Equal(len(page.Items), pageSize)
		for _, object := range page.Items {
			Equal(object.Name, name(listed))
			listed++
		}
		if token = page.Continue; token != "" {
			Equal(*page.RemainingItemCount, int64(objects-listed))
			// The next page has to show this object all the same.
			Check(store.remove(ctx, name(listed)))
		}
	}
	Equal(token, "")
	Equal(len(Must(store.listAt(ctx, version)).Items), objects)
}
