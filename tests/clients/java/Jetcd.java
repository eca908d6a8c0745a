package clients;

import static clients.Harness.ask;
import static clients.Harness.await;
import static clients.Harness.equal;
import static clients.Harness.expect;
import static clients.Harness.refused;
import static clients.Harness.until;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.auth.Permission;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** Keys, watches, leases, locks, elections and auth through jetcd. */
public final class Jetcd {
  private static final GetOption PREFIX = GetOption.builder().isPrefix(true).build();

  private final String endpoint;
  /** A client of the member at {@link #endpoint}, which is never killed. */
  private final Client one;
  /** A client of member 0. */
  private final Client other;

  private Jetcd(String[] members) {
    endpoint = "http://" + members[1];
    one = Client.builder().endpoints(endpoint).build();
    other = Client.builder().endpoints("http://" + members[0]).build();
  }

  /** Exits explicitly, because the library's threads would keep the process alive. */
  public static void main(String[] members) {
    try {
      var cases = new Jetcd(members);
      cases.pairsAreWrittenAndRead();
      cases.transactionsChoose();
      cases.leasesEndWithTheirKeys();
      cases.locksExclude();
      cases.electionsHandOver();
      cases.aWatchSurvivesItsMember();
      cases.usersLogInAgain();
    } catch (Throwable error) {
      error.printStackTrace();
      System.exit(1);
    }
    System.out.println("all cases passed");
    System.exit(0);
  }

  private void pairsAreWrittenAndRead() {
    long first = put(one, "kv/a", "1");
    put(one, "kv/a", "2");
    put(one, "kv/b", "9");
    equal(values("kv/", PREFIX), List.of("2", "9"));
    equal(values("kv/a", GetOption.builder().withRevision(first).build()), List.of("1"));
    var all = DeleteOption.builder().isPrefix(true).build();
    equal(await(one.getKVClient().delete(bytes("kv/"), all)).getDeleted(), 2L);
    refused(one.getKVClient().put(bytes(""), bytes("x")), "key is not provided");
  }

  private void transactionsChoose() {
    var key = bytes("txn");
    var create = one.getKVClient().txn()
        .If(new Cmp(key, Cmp.Op.EQUAL, CmpTarget.version(0)))
        .Then(Op.put(key, bytes("1"), PutOption.DEFAULT))
        .Else(Op.get(key, GetOption.DEFAULT));
    equal(await(create.commit()).isSucceeded(), true);
    equal(await(create.commit()).getGetResponses().get(0).getKvs().get(0).getValue(), bytes("1"));
  }

  private void leasesEndWithTheirKeys() {
    long lease = grant(one);
    var key = bytes("lease");
    await(one.getKVClient().put(key, bytes("1"), PutOption.builder().withLeaseId(lease).build()));
    var leases = other.getLeaseClient();
    equal(await(leases.keepAliveOnce(lease)).getTTL(), 600L);
    var withKeys = LeaseOption.builder().withAttachedKeys().build();
    equal(await(leases.timeToLive(lease, withKeys)).getKeys(), List.of(key));
    await(leases.revoke(lease));
    equal(values("lease", GetOption.DEFAULT), List.of());
  }

  private void locksExclude() {
    var held = await(one.getLockClient().lock(bytes("lock"), grant(one)));
    var wanted = other.getLockClient().lock(bytes("lock"), grant(other));
    until(() -> values("lock/", PREFIX).size() == 2);
    equal(wanted.isDone(), false);
    await(one.getLockClient().unlock(held.getKey()));
    await(wanted);
  }

  private void electionsHandOver() throws InterruptedException {
    var name = bytes("vote");
    var election = one.getElectionClient();
    refused(election.leader(name), "NoLeaderException");
    var first = await(election.campaign(name, grant(one), bytes("first"))).getLeader();
    var leaders = new LinkedBlockingQueue<String>();
    election.observe(name, new Observer(leaders));
    expect(leaders, "first");
    var second = other.getElectionClient().campaign(name, grant(other), bytes("second"));
    await(election.proclaim(first, bytes("still first")));
    expect(leaders, "still first");
    equal(second.isDone(), false);
    await(election.resign(first));
    await(second);
    expect(leaders, "second");
    refused(election.proclaim(first, bytes("too late")), "NotLeaderException");
  }

  /** The watcher knows only the killed member, so the library has to catch up when that is back. */
  private void aWatchSurvivesItsMember() throws InterruptedException {
    var seen = watch(other, "resume", put(one, "resume", "1"));
    expect(seen, "1");
    ask("kill 0");
    var read = bytes("has-a-leader");
    until(() -> await(one.getKVClient().get(read).handle((result, error) -> error == null)));
    put(one, "resume", "2");
    ask("start 0");
    put(one, "resume", "3");
    expect(seen, "2", "3");
  }

  private void usersLogInAgain() throws InterruptedException {
    var auth = one.getAuthClient();
    for (var name : List.of(bytes("root"), bytes("app"))) {
      await(auth.userAdd(name, bytes("secret")));
      await(auth.roleAdd(name));
      await(auth.userGrantRole(name, name));
    }
    var access = Permission.Type.READWRITE;
    await(auth.roleGrantPermission(bytes("app"), bytes("app/"), bytes("app0"), access));
    await(auth.authEnable());
    refused(one.getKVClient().get(bytes("app/a")), "user name is empty");
    var app = logIn("app");
    refused(app.getKVClient().get(bytes("other")), "permission denied");
    long first = put(app, "app/a", "1");
    // Setting a password ends the user's tokens, even if it is the same password.
    await(logIn("root").getAuthClient().userChangePassword(bytes("app"), bytes("secret")));
    put(app, "app/a", "2");
    expect(watch(app, "app/a", first), "1", "2");
    await(app.getLockClient().lock(bytes("app/lock"), grant(app)));
  }

  private Client logIn(String user) {
    return Client.builder().endpoints(endpoint).user(bytes(user)).password(bytes("secret")).build();
  }

  private List<String> values(String key, GetOption option) {
    var pairs = await(one.getKVClient().get(bytes(key), option)).getKvs();
    return pairs.stream().map(pair -> pair.getValue().toString()).toList();
  }

  /** Returns the revision of the write. */
  private static long put(Client client, String key, String value) {
    return await(client.getKVClient().put(bytes(key), bytes(value))).getHeader().getRevision();
  }

  private static long grant(Client client) {
    return await(client.getLeaseClient().grant(600)).getID();
  }

  /** Returns the values that a key takes from a revision on. */
  private static BlockingQueue<String> watch(Client client, String key, long revision) {
    var seen = new LinkedBlockingQueue<String>();
    var option = WatchOption.builder().withRevision(revision).build();
    client.getWatchClient().watch(bytes(key), option, response ->
        response.getEvents().forEach(event -> seen.add(event.getKeyValue().getValue().toString())));
    return seen;
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, StandardCharsets.UTF_8);
  }

  private record Observer(BlockingQueue<String> seen) implements Election.Listener {
    @Override
    public void onNext(LeaderResponse leader) {
      seen.add(leader.getKv().getValue().toString());
    }

    @Override
    public void onError(Throwable error) {
      seen.add(error.toString());
    }

    @Override
    public void onCompleted() {
      seen.add("the stream has ended");
    }
  }
}
