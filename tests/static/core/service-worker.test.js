// The service worker, with a network that answers when the test says so.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

const SCRIPT = readFileSync(new URL("../../../static/js/app/service-worker.js", import.meta.url), "utf8");

function startWorker(query = "") {
  const timers = [];
  const [listeners, sent, location] = [{}, [], new URL(`https://cloud.test/${query}`)];
  runInNewContext(SCRIPT, {
    SETTINGS: { offlineFiles: [], startPages: ["/mail"], offlinePage: "offline" },
    AbortController,
    Response,
    URL,
    location,
    addEventListener: (name, listener) => (listeners[name] = listener),
    caches: { open: async () => ({ addAll() {} }), match: async () => "copy" },
    navigator: { onLine: true },
    setTimeout: (run, _, value) => timers.push(() => run(value)),
    fetch: (_, options) => new Promise((resolve, reject) => sent.push({ cache: options?.cache, resolve, reject })),
    skipWaiting() {},
  });
  const open = (path) => {
    const request = { url: location.origin + path, mode: "navigate", method: "GET", destination: "document" };
    return new Promise((respondWith) => listeners.fetch({ request, respondWith }));
  };
  async function passTime() {
    await new Promise(setImmediate);
    timers.splice(0).forEach((run) => run());
    await new Promise(setImmediate);
  }
  return { listeners, sent, open, passTime };
}

test("reloads bypass the cache for as long as the first request has no answer", async () => {
  const { sent, open } = startWorker();
  const first = open("/mail");
  for (const path of ["/mail", "/mail#top"]) {
    const reloaded = open(path);
    sent.at(-1).resolve("inbox");
    assert.equal(await reloaded, "inbox");
  }
  sent[0].reject(new TypeError("timed out"));
  assert.equal(await (await first).text(), "offline");
  open("/mail");
  assert.deepEqual(sent.map(({ cache }) => cache), [undefined, "no-store", "no-store", undefined]);
});

test("no request races the worker, because a reload would not cancel it", async () => {
  const rules = await new Promise((addRoutes) => startWorker().listeners.install({ addRoutes, waitUntil() {} }));
  assert.deepEqual(new Set(rules.map(({ source }) => source)), new Set(["fetch-event", "network"]));
});

test("a slow page gets its time, and a silent network or a missing server leads to the copy", async () => {
  const { sent, open, passTime } = startWorker("?language=en&copy");
  const slow = open("/mail/inbox/1");
  await passTime();
  sent[1].resolve({ ok: true });
  await passTime();
  sent[0].resolve("message");
  assert.equal(await slow, "message");

  const silent = open("/mail/inbox/2");
  await passTime();
  await passTime();
  assert.equal(await silent, "copy");

  const failed = open("/mail");
  sent.at(-1).resolve({ status: 502 });
  assert.equal(await failed, "copy");
});

test("the copy stands in for all addresses of a page", async () => {
  const { sent, open } = startWorker("?&copy");
  for (const path of ["/files/", "/files/Plans/", "/file/edit?id=ada/1", "/tasks/"]) {
    const page = open(path);
    sent.pop().resolve({ status: 502 });
    assert.equal(await page, "copy");
  }
});

test("a link that starts a conversation reaches the server as the browser has made it", () => {
  const { sent, open } = startWorker("?&copy");
  open("/chat/with/grace");
  assert.deepEqual(sent, []);
});

test("the worker leaves downloads to the browser, and without a copy all but the first pages", () => {
  for (const [query, path] of [["?&copy", "/files/a.zip"], ["?&copy", "/mail/inbox/1/attachments/1"], ["", "/mail/inbox/1"]]) {
    const { sent, open } = startWorker(query);
    open(path);
    assert.deepEqual(sent, []);
  }
});
