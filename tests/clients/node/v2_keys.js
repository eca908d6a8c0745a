// The v2 API through node-etcd, the client library of its time.

"use strict";

const assert = require("node:assert/strict");
const Etcd = require("node-etcd");

const { ask, eventually, members, run, within } = require("./harness");

const all = () => new Etcd(members);

// Calls a method of the library; its response as { body, headers }.
function call(client, method, ...args) {
  const response = new Promise((resolve, reject) => {
    client[method](...args, (error, body, headers) => {
      if (error) reject(error);
      else resolve({ body, headers });
    });
  });
  return within(method, response);
}

const body = async (...args) => (await call(...args)).body;

// The call is refused with this code of etcd's; the error it told.
async function refused(code, ...args) {
  let response;
  try {
    response = await call(...args);
  } catch (error) {
    assert.equal(error.errorCode, code, `${args.slice(1)}: ${error}`);
    return error.error;
  }
  return assert.fail(`expected error ${code}, got ${JSON.stringify(response.body)}`);
}

async function valuesAreWrittenAndRead() {
  const one = all();
  const written = await call(one, "set", "/basic/a", "Hällo <world>");
  assert.equal(written.body.action, "set");
  assert.ok(Number(written.headers["x-etcd-index"]) >= written.body.node.modifiedIndex);
  const read = await body(new Etcd(members[1]), "get", "basic/a", { quorum: true });
  assert.deepEqual(read.node, written.body.node);
  const again = await body(one, "set", "/basic/a", 7);
  assert.equal(again.prevNode.value, "Hällo <world>");
  assert.equal((await refused(100, one, "get", "/basic/b")).cause, "/basic/b");
  assert.equal((await body(one, "del", "/basic/a")).prevNode.value, "7");
  await refused(100, one, "delete", "/basic/a");
}

async function oneOfTwoSwapsWins() {
  const one = all();
  const first = await body(one, "set", "/swap", "a", { prevExist: false });
  await refused(105, one, "set", "/swap", "b", { prevExist: false });
  await refused(101, one, "compareAndSwap", "/swap", "b", "z");
  const swapped = await body(one, "testAndSet", "/swap", "b", "a");
  assert.equal(swapped.action, "compareAndSwap");
  const stale = { prevIndex: first.node.modifiedIndex };
  const error = await refused(101, one, "set", "/swap", "c", stale);
  assert.equal(error.cause, `[${first.node.modifiedIndex} != ${swapped.node.modifiedIndex}]`);
  await refused(101, one, "compareAndDelete", "/swap", "a");
  assert.equal((await body(one, "testAndDelete", "/swap", "b")).action, "compareAndDelete");
}

async function directoriesHoldKeysInOrder() {
  const one = all();
  assert.equal((await body(one, "mkdir", "/dirs")).node.dir, true);
  await refused(102, one, "mkdir", "/dirs");
  const keys = [];
  for (const value of ["0", "1", "2"]) {
    keys.push((await body(one, "create", "/dirs/queue", value)).node.key);
  }
  assert.deepEqual(keys, keys.slice().sort());
  const inOrder = { sorted: true, recursive: true, quorum: true };
  const listed = await body(one, "get", "/dirs/queue", inOrder);
  assert.deepEqual(listed.node.nodes.map((node) => node.value), ["0", "1", "2"]);
  await refused(108, one, "rmdir", "/dirs");
  await body(one, "rmdir", "/dirs", { recursive: true });
  await refused(100, one, "get", "/dirs", { quorum: true });
}

// The library turns the event loop itself, which it cannot do from within a promise.
async function synchronousCallsWork() {
  const calls = () => {
    const one = all();
    assert.equal(one.setSync("/sync", "1").body.node.value, "1");
    assert.equal(one.getSync("/sync", { quorum: true }).body.node.value, "1");
    assert.equal(one.getSync("/sync-absent", { quorum: true }).err.errorCode, 100);
    assert.equal(one.delSync("/sync").body.action, "delete");
    assert.equal(one.mkdirSync("/sync").body.node.dir, true);
    assert.equal(one.rmdirSync("/sync").body.action, "delete");
  };
  await new Promise((done, fail) => {
    setImmediate(() => {
      try {
        done(calls());
      } catch (error) {
        fail(error);
      }
    });
  });
}

async function keysLiveForTheirTime() {
  const one = all();
  const short = await body(one, "set", "/ttl/short", "x", { ttl: 1 });
  assert.ok(short.node.ttl === 1 && short.node.expiration);
  const expired = await body(one, "watchIndex", "/ttl/short", short.node.modifiedIndex + 1);
  assert.equal(expired.action, "expire");
  assert.equal(expired.prevNode.value, "x");
  // Another member may be asked than the one that told.
  await refused(100, one, "get", "/ttl/short", { quorum: true });
  await body(one, "set", "/ttl/long", "x", { ttl: 30 });
  const refreshed = await body(one, "set", "/ttl/long", null, {
    ttl: 100, refresh: true, prevExist: true,
  });
  assert.deepEqual([refreshed.node.value, refreshed.node.ttl], ["x", 100]);
}

// The events that a watcher emits, in order.
function heard(watcher, names) {
  const events = [];
  for (const name of names) watcher.on(name, (event) => events.push([name, event.node.key]));
  return events;
}

async function watchersHearWhatHappens() {
  const one = all();
  const { node } = await body(one, "set", "/watch/begin", "0");
  const watcher = one.watcher("/watch", node.modifiedIndex + 1, { recursive: true });
  const names = ["set", "compareAndSwap", "delete", "expire"];
  const events = heard(watcher, names);
  await body(new Etcd(members[1]), "set", "/watch/a", "1", { ttl: 1 });
  await body(new Etcd(members[2]), "set", "/watch/b", "1");
  await body(one, "compareAndSwap", "/watch/b", "2", "1");
  await body(one, "del", "/watch/b");
  await eventually("all events", () => (events.length === 5 ? true : undefined));
  assert.deepEqual(events, [
    ["set", "/watch/a"],
    ["set", "/watch/b"],
    ["compareAndSwap", "/watch/b"],
    ["delete", "/watch/b"],
    ["expire", "/watch/a"],
  ]);
  watcher.stop();
  const token = one.watch("/watch/silent", () => assert.fail("a cancelled watch answered"));
  token.cancel();
  assert.ok(token.wasAborted());
}

async function theClusterIsKnown() {
  const one = all();
  assert.match((await body(one, "version")).etcdserver, /^3\./);
  assert.equal((await body(one, "selfStats")).name.length > 0, true);
  const known = (await body(one, "raw", "GET", "/v2/members", null, {})).members;
  assert.equal(known.length, 3);
  // Only the leader serves this one; for the library the refusal of the others is a response, too.
  const followers = async () => {
    const responses = members.map((member) => body(new Etcd(member), "leaderStats"));
    return (await Promise.all(responses)).find((response) => response.followers)?.followers;
  };
  assert.equal(Object.keys(await eventually("a leader", followers)).length, 2);
}

// Ends the leader while writing: what was acknowledged is found again, and a watcher hears of it once
// and in order.
async function writesSurviveTheLeader() {
  const one = all();
  const count = 60;
  const { node } = await body(one, "set", "/trouble/first", "x");
  const watcher = all().watcher("/trouble/key", node.modifiedIndex + 1);
  const seen = [];
  watcher.on("change", (event) => seen.push([event.node.modifiedIndex, event.node.value]));
  const acknowledged = [];
  let down;
  for (let number = 0; number < count; number += 1) {
    if (number === count / 3) down = await ask("kill leader");
    if (number === (2 * count) / 3) await ask(`start ${down}`);
    const value = String(number);
    await eventually("a write", async () => {
      try {
        const written = await body(one, "set", "/trouble/key", value);
        acknowledged.push(`${written.node.modifiedIndex} ${value}`);
        return true;
      } catch {
        // The outcome is open: a value that has arrived is not written again.
        const there = await body(one, "get", "/trouble/key").catch(() => undefined);
        return there?.node.value === value ? true : undefined;
      }
    });
  }
  const last = String(count - 1);
  await eventually("the last event", () => (seen.at(-1)?.[1] === last ? true : undefined));
  watcher.stop();
  const told = new Set(seen.map(([index, value]) => `${index} ${value}`));
  assert.deepEqual(acknowledged.filter((write) => !told.has(write)), []);
  const indexes = seen.map(([index]) => index);
  assert.deepEqual(indexes, [...new Set(indexes)].sort((a, b) => a - b));
}

run([
  valuesAreWrittenAndRead,
  oneOfTwoSwapsWins,
  directoriesHoldKeysInOrder,
  synchronousCallsWork,
  keysLiveForTheirTime,
  watchersHearWhatHappens,
  theClusterIsKnown,
  writesSurviveTheLeader,
]);
