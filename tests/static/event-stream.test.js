// When a lost stream of events tries to connect, on a clock of the test.

import assert from "node:assert/strict";
import { test } from "node:test";

import { EventStream } from "../../static/js/core/event-stream.js";

/**
 * Return the seconds at which a stream without pulses tries to connect, if no attempt is answered.
 * @param {boolean} isReachable whether the page hears from a server in another way, every three seconds
 */
function attempts(isReachable) {
  const real = { setTimeout, clearTimeout, fetch, EventSource: globalThis.EventSource };
  /** @type {({ run: () => void, at: number } | null)[]} */
  const timers = [];
  /** @type {number[]} */
  const seconds = [];
  let now = 0;
  Object.assign(globalThis, {
    setTimeout: (/** @type {() => void} */ run, /** @type {number} */ ms) => timers.push({ run, at: now + ms / 1000 }) - 1,
    clearTimeout: (/** @type {number | null} */ id) => id === null || (timers[id] = null),
    fetch: () => new Promise(() => {}),
    EventSource: class extends EventTarget {
      static OPEN = 1;
      number = seconds.push(now);
      close() {}
    },
  });
  try {
    const stream = new EventStream(() => {});
    stream.subscribe("mail", "");
    stream.connectionLost(0);
    for (; now < 50; now++) {
      if (isReachable && now % 3 === 0) {
        stream.retryEarly();
      }
      for (const [id, timer] of timers.entries()) {
        if (timer && timer.at <= now) {
          timers[id] = null;
          timer.run();
        }
      }
    }
  } finally {
    Object.assign(globalThis, real);
  }
  return seconds;
}

test("unanswered attempts are given up after a time that grows", () => {
  assert.deepEqual(attempts(false), [0, 6, 13, 22, 35, 48]);
});

test("some attempts are given up sooner if a server is known to answer", () => {
  assert.deepEqual(attempts(true), [0, 6, 9, 12, 15, 18, 21, 24, 31, 40]);
});
