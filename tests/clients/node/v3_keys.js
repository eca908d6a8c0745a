// Keys, watches, leases, locks, elections, STM and auth through the npm package etcd3.

"use strict";

const assert = require("node:assert/strict");
// This is the version that etcd3 uses itself, which is not the newest.
const { ConstantBackoff } = require("cockatiel");
const etcd3 = require("etcd3");

const { ask, eventually, members, run } = require("./harness");

// By default, the pauses before a watch is resumed grow to half a minute.
const faultHandling = { watchBackoff: new ConstantBackoff(200) };
const connect = (hosts = members, auth) => new etcd3.Etcd3({ hosts, auth, faultHandling });
const until = (what, holds) => eventually(what, async () => (await holds()) || undefined);

// Watches a key. The returned function waits for changes, and checks all since the start.
async function watch(client, key) {
  const seen = [];
  const watcher = await client.watch().key(key).create();
  watcher.on("put", (pair) => seen.push(String(pair.value)));
  watcher.on("delete", () => seen.push("deleted"));
  return async (...expected) => {
    await until("events", () => seen.length >= expected.length);
    assert.deepEqual(seen, expected);
  };
}

async function pairsAreWrittenAndRead() {
  const client = connect();
  const { header } = await client.put("kv/a").value("1");
  assert.equal(String((await client.put("kv/a").value("2").getPrevious()).value), "1");
  assert.equal(await client.get("kv/a").revision(header.revision), "1");
  const space = client.namespace("kv/");
  await space.put("b").value("9");
  await space.put("b").touch();
  assert.deepEqual(await space.getAll(), { a: "2", b: "9" });
  assert.deepEqual(await space.getAll().sort("Mod", "Descend").keys(), ["b", "a"]);
  assert.equal((await space.delete().all()).deleted, "2");
  assert.equal(await client.get("kv/a"), null);
}

async function transactionsChoose() {
  const client = connect();
  const put = client.put("txn").value("1");
  const get = client.get("txn");
  const create = () => client.if("txn", "Create", "==", 0).then(put).else(get).commit();
  assert.ok((await create()).succeeded);
  assert.equal(String((await create()).responses[0].response_range.kvs[0].value), "1");
}

async function conflictingIncrementsAreRepeated() {
  const increment = async (stm) => stm.put("stm").value((await stm.get("stm").number()) + 1);
  await connect().put("stm").value(0);
  const clients = [...members, ...members].map((member) => connect(member));
  await Promise.all(clients.map((client) => client.stm({ retries: 1000 }).transact(increment)));
  assert.equal(await connect().get("stm").number(), clients.length);
}

async function leasesEndWithTheirKeys() {
  const client = connect();
  const expectChanges = await watch(client, "lease");
  const lease = client.lease(600);
  await lease.put("lease").value("1");
  assert.equal((await lease.keepaliveOnce()).TTL, "600");
  await lease.revoke();
  await expectChanges("1", "deleted");
  await assert.rejects(client.put("lease").lease(4711).exec(), etcd3.EtcdLeaseInvalidError);
}

async function locksExclude() {
  const lock = () => connect().lock("guard").ttl(600);
  await lock().do(() => assert.rejects(lock().acquire(), etcd3.EtcdLockFailedError));
  assert.equal(await lock().do(() => "free again"), "free again");
}

async function electionsHandOver() {
  const [one, other, third] = members.map((member) => connect(member).election("vote", 600));
  const first = await one.campaign("first").wait();
  const observer = await third.observe();
  assert.equal(observer.leader(), "first");
  const elected = other.campaign("second").wait();
  await first.proclaim("still first");
  await until("the new value", () => observer.leader() === "still first");
  await first.resign();
  const second = await elected;
  await until("the second leader", () => observer.leader() === "second");
  await observer.cancel();
  await second.resign();
}

// The watcher knows only the killed member, so the library has to catch up when that is back.
async function aWatchSurvivesItsMember() {
  const writer = connect(members[1]);
  const expectChanges = await watch(connect(members[0]), "resume");
  await writer.put("resume").value("1");
  await expectChanges("1");
  await ask("kill 0");
  await until("a leader", () => writer.get("resume").exists().catch(() => false));
  await writer.put("resume").value("2");
  await writer.delete().key("resume");
  await ask("start 0");
  await writer.put("resume").value("3");
  await expectChanges("1", "2", "deleted", "3");
}

async function usersLogInAgain() {
  const anonymous = connect(members[1]);
  const logIn = (username, password = "secret") => connect(members[1], { username, password });
  for (const name of ["root", "app"]) {
    const user = await anonymous.user(name).create("secret");
    await user.addRole(await anonymous.role(name).create());
  }
  await anonymous.role("app").grant({ permission: "Readwrite", key: "app" });
  await assert.rejects(anonymous.role("app").create(), etcd3.EtcdRoleExistsError);
  await anonymous.auth.authEnable();
  await assert.rejects(anonymous.get("app").exec(), /user name is empty/);
  const stranger = logIn("app", "wrong");
  await assert.rejects(stranger.get("app").exec(), etcd3.EtcdAuthenticationFailedError);
  const app = logIn("app");
  await assert.rejects(app.get("other").exec(), etcd3.EtcdPermissionDeniedError);
  // Setting a password ends the user's tokens, even if it is the same password.
  await logIn("root").user("app").setPassword("secret");
  assert.equal(await app.get("app"), null);
  const expectChanges = await watch(app, "app");
  await app.put("app").value("1");
  await expectChanges("1");
}

run([
  pairsAreWrittenAndRead,
  transactionsChoose,
  conflictingIncrementsAreRepeated,
  leasesEndWithTheirKeys,
  locksExclude,
  electionsHandOver,
  aWatchSurvivesItsMember,
  usersLogInAgain,
]);
