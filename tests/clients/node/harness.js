// What the programs of this directory share: how they are started, and how they request faults. The
// same dialogue as in ../python/harness.py, where it is described.

"use strict";

const assert = require("node:assert/strict");
const readline = require("node:readline");

// How long a response or an event may take on a loaded machine, in milliseconds.
const TIMEOUT = 120_000;

// Addresses of the members as HOST:PORT.
const members = process.argv.slice(2);

const responses = readline.createInterface({ input: process.stdin });
const lines = responses[Symbol.asyncIterator]();

// Asks for something to happen and waits until it has; the number of the member.
async function ask(what) {
  console.log(what);
  const { value } = await lines.next();
  const [done, number] = value.split(" ");
  assert.equal(done, "done");
  return Number(number);
}

const sleep = (milliseconds) => new Promise((wake) => setTimeout(wake, milliseconds));

// The promise's value; fails when it takes too long.
async function within(what, promise) {
  let timer;
  const late = new Promise((_, fail) => {
    timer = setTimeout(() => fail(new Error(`waited in vain for ${what}`)), TIMEOUT);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

// The first value of `probe` that is not undefined.
function eventually(what, probe) {
  const poll = async () => {
    for (;;) {
      const found = await probe();
      if (found !== undefined) return found;
      await sleep(20);
    }
  };
  return within(what, poll());
}

// Runs each case and says so; ends the process.
async function run(cases) {
  assert.equal(members.length, 3, "three addresses are expected, as HOST:PORT");
  for (const one of cases) {
    console.log("case", one.name);
    try {
      await within(one.name, one());
    } catch (error) {
      console.error("failed:", one.name, error);
      process.exit(1);
    }
  }
  process.exit(0);
}

module.exports = { TIMEOUT, ask, eventually, members, run, sleep, within };
