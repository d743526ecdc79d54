// The service worker, with a network that answers when the test says so.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

const SCRIPT = readFileSync(new URL("../../../static/js/app/service-worker.js", import.meta.url), "utf8");

function startWorker() {
  const [listeners, sent, location] = [{}, [], new URL("https://cloud.test/")];
  runInNewContext(SCRIPT, {
    SETTINGS: { offlineFiles: [], startPages: ["/mail"], offlinePage: "offline" },
    Response,
    URL,
    location,
    addEventListener: (name, listener) => (listeners[name] = listener),
    caches: { open: async () => ({ addAll() {} }) },
    fetch: (_, options) => new Promise((resolve, reject) => sent.push({ cache: options?.cache, resolve, reject })),
    skipWaiting() {},
  });
  const open = (path) => {
    const request = { url: location.origin + path, mode: "navigate", method: "GET" };
    return new Promise((respondWith) => listeners.fetch({ request, respondWith }));
  };
  return { listeners, sent, open };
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
