// Maintenance of members, and the loss of one.

package main

import (
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	. "clients/harness"
)

// catchUp waits until the members have a leader and have applied all that was committed.
func catchUp(ctx context.Context, members ...string) {
	for _, member := range members {
		client := Connect(ctx, member)
		Eventually(ctx, func(ctx context.Context) bool {
			return ErrorOf(client.Get(ctx, "any")) == nil
		})
	}
}

// leader returns the number of the member that leads.
func leader(ctx context.Context) int {
	catchUp(ctx, Members...)
	client, number := Connect(ctx, Members...), 0
	Eventually(ctx, func(context.Context) bool {
		number = (number + 1) % len(Members)
		status := Must(client.Status(ctx, Members[number]))
		return status.Leader == status.Header.MemberId
	})
	return number
}

func membersAgreeAfterDefragmenting(ctx context.Context) {
	client := Connect(ctx, Members...)
	Equal(len(Must(client.MemberList(ctx)).Members), 3)
	Equal(len(Must(client.AlarmList(ctx)).Alarms), 0)
	revision := Must(client.Put(ctx, "hashed", "1")).Header.Revision
	catchUp(ctx, Members...)
	hash := Must(client.HashKV(ctx, Members[0], revision)).Hash
	for _, member := range Members {
		Must(client.Defragment(ctx, member))
		Equal(Must(client.HashKV(ctx, member, revision)).Hash, hash)
		status := Must(client.Status(ctx, member))
		Equal(status.DbSize > 0 && status.DbSizeInUse > 0 && status.RaftAppliedIndex > 0, true)
		Equal(len(status.Errors), 0)
	}
}

func leadershipMoves(ctx context.Context) {
	from := leader(ctx)
	to := (from + 1) % len(Members)
	follower := Connect(ctx, Members[to])
	id := Must(follower.Status(ctx, Members[to])).Header.MemberId
	Fails(ErrorOf(follower.MoveLeader(ctx, id)), rpctypes.ErrNotLeader)
	Must(Connect(ctx, Members[from]).MoveLeader(ctx, id))
	Equal(leader(ctx), to)
}

func aWatchSurvivesItsMember(ctx context.Context) {
	victim := leader(ctx)
	survivor := Members[(victim+1)%len(Members)]
	// The watcher learns of the other members only after the writes, so it has to catch up.
	watcher, writer := Connect(ctx, Members[victim]), Connect(ctx, survivor)
	start := Must(writer.Put(ctx, "resume", "1")).Header.Revision
	watch := watcher.Watch(ctx, "resume", clientv3.WithRev(start))
	expectEvents(ctx, watch, "PUT resume=1")
	Ask("kill", victim)
	catchUp(ctx, survivor)
	Must(writer.Put(ctx, "resume", "2"))
	Must(writer.Delete(ctx, "resume"))
	watcher.SetEndpoints(Members...)
	expectEvents(ctx, watch, "PUT resume=2", "DELETE resume=")
	Ask("start", victim)
	catchUp(ctx, Members...)
	Must(writer.Put(ctx, "resume", "3"))
	expectEvents(ctx, watch, "PUT resume=3")
}

func aNewClusterIsNotRejectedAsOld(ctx context.Context) {
	config := Config(ctx, Members...)
	config.RejectOldCluster = true
	Must(Must(clientv3.New(config)).Get(ctx, "any"))
}
