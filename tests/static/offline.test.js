// The copy and the outbox of a device, with storages and a network in memory.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { KEPT, itemAt, readIndex, updateCopy } from "../../static/js/offline/copy.js";
import { inFetchOrder, withChanges } from "../../static/js/offline/manifest.js";

class MemoryStorage {
  getItem(key) { return this[key] ?? null; }
  setItem(key, value) { this[key] = value; }
  removeItem(key) { delete this[key]; }
  clear() { Object.keys(this).forEach((key) => delete this[key]); }
}

function memoryCache() {
  const texts = new Map();
  return {
    texts,
    keys: async () => [...texts.keys()].map((address) => ({ url: `https://cloud.test${address}` })),
    match: async (address) => texts.get(address) && new Response(texts.get(address)),
    put: async (address, response) => texts.set(address, await response.text()),
    delete: async (address) => texts.delete(address),
  };
}

const deletedCaches = [];
const events = new EventTarget();
const locks = {};
/** Like Safari's, these locks outlast a page that is left. */
function requestLock(name, { signal }, run) {
  const result = Promise.resolve(locks[name]).then(() => signal.throwIfAborted()).then(run);
  locks[name] = result.catch(() => {});
  return result;
}
const page = {
  localStorage: new MemoryStorage(),
  sessionStorage: new MemoryStorage(),
  document: { querySelector: () => ({ content: "ada" }), body: { dataset: {} } },
  navigator: { onLine: true, locks: { request: requestLock } },
  caches: { has: async () => false, open: async () => memoryCache(), delete: async (name) => deletedCaches.push(name) },
  indexedDB: { databases: async () => [] },
  isSecureContext: false,
  addEventListener: events.addEventListener.bind(events),
  removeEventListener: events.removeEventListener.bind(events),
  dispatchEvent() {},
};
Object.entries(page).forEach(([name, value]) => Object.defineProperty(globalThis, name, { value }));
const { allActions, cancelAction, enqueue, offlineSettings, saveAction, sendOrEnqueue } = await import("../../static/js/offline/actions.js");
const { edited, sendAgain } = await import("../../static/js/offline/sending.js");
const { adoptBegunMessages, begunMessages, unsavedMessages } = await import("../../static/js/offline/mail.js");
const { contact } = await import("../../static/js/offline/contact.js");
const { prepareLogout } = await import("../../static/js/offline/logout.js");

let login, answers, posted;
const json = (value, status = 200) => new Response(JSON.stringify(value), { status });
const message = (text) => ({ url: "/chat", fields: { text }, encoding: "json", idField: "id", label: "Chat" });

globalThis.fetch = async (url, { method, headers, body }) => {
  if (method !== "POST") {
    return login ? json(url === "/offline/session" ? login : { login, versions: {}, changes: {} }) : json({}, 401);
  }
  posted.push({ ...JSON.parse(await body.text()), receipt: headers["x-action-id"] });
  const status = await (answers.shift() ?? 200);
  return status ? json({ error: "No." }, status) : Promise.reject(new TypeError("lost"));
};

beforeEach(() => {
  login = { account: "ada", identity: "ada", session: "1", csrf: "token" };
  answers = [];
  posted = [];
  deletedCaches.length = 0;
  page.localStorage.clear();
  page.localStorage.user = "ada";
  page.document.body.dataset = {};
  offlineSettings.save("", { account: "ada", identity: "ada", session: "1", files: [] });
});

test("a mail from an ordinary page becomes one draft, which is sent only when the user says so", async () => {
  begunMessages.save("t", { ...message(""), fields: { token: "t", text: "Begun" } });
  unsavedMessages.save(":t", {});
  assert.deepEqual([adoptBegunMessages(), adoptBegunMessages()], [true, false]);
  await contact();
  assert.deepEqual([posted, unsavedMessages.names()], [[], []]);
  sendAgain(allActions()[0], {});
  await contact();
  assert.deepEqual(posted.map(({ token, text }) => [token, text]), [["t", "Begun"]]);
});

test("after a lost answer, an action is repeated with its id before later ones, and cannot be taken back", async () => {
  const [first, second] = ["one", "two"].map((text) => enqueue(message(text)));
  answers = [0, 503];
  assert.equal(await contact(), "offline");
  assert.throws(() => cancelAction(first), /already been sent/);
  assert.deepEqual([await contact(), await contact()], ["offline", "online"]);
  assert.deepEqual(posted.map(({ id, receipt }) => id === receipt && id), [first, first, first, second]);
  assert.deepEqual(allActions(), []);
});

test("a page that is left during a request does not keep the next one from sending", async () => {
  const id = enqueue(message("one"));
  answers = [{ then: () => events.dispatchEvent(new Event("pagehide")) }];
  assert.deepEqual(await Promise.all([contact(), contact()]), ["offline", "offline"]);
  assert.equal(await contact(), "offline", "a page that was left takes no new turn");
  events.dispatchEvent(new Event("pageshow"));
  assert.equal(await contact(), "online");
  assert.deepEqual([posted.map(({ receipt }) => receipt), allActions()], [[id, id], []]);
});

test("a refused action keeps its text and holds up nothing, and gets a new id when it is changed", async () => {
  ["one", "two"].forEach((text) => enqueue(message(text)));
  answers = [403];
  await contact();
  await contact();
  assert.deepEqual(allActions().map(({ fields, problem }) => [fields.text, problem]), [["one", "No."]]);
  sendAgain(allActions()[0], { text: "three" });
  await contact();
  assert.deepEqual(posted.map(({ text }) => text), ["one", "two", "three"]);
  assert.notEqual(posted[2].id, posted[0].id);
});

test("a correction that was typed before a reload is not taken for a repetition", async () => {
  const id = enqueue({ ...message("one"), isTried: true, problem: "Check it." });
  saveAction(edited(allActions()[0], { text: "two" }));
  sendAgain(allActions()[0], {});
  await contact();
  assert.deepEqual(posted.map(({ text, receipt }) => [text, receipt === id]), [["two", false]]);
});

test("a reservation does not hold up the outbox after the clock was set back", async () => {
  enqueue({ ...message("one"), reservedUntilMs: Date.now() + 3600_000 });
  await contact();
  assert.deepEqual(posted.map(({ text }) => text), ["one"]);
});

test("a tab whose login has ended does not call the outbox full", () => {
  page.localStorage.user = "grace";
  assert.throws(() => enqueue(message("one")), /no longer logged in/);
});

test("what was done before a restore of the cloud waits for the user", async () => {
  login.restore = "0";
  await contact();
  enqueue(message("before"));
  login.restore = "17";
  await contact();
  enqueue(message("after"));
  await contact();
  assert.deepEqual(posted.map((each) => each.text), ["after"]);
  assert.match(allActions()[0].problem, /backup/);
  sendAgain(allActions()[0], {});
  await contact();
  assert.deepEqual(posted.map((each) => each.text), ["after", "before"]);
});

test("the copy goes with its session, and the next session sends only what the user confirms", async () => {
  const id = enqueue(message("one"));
  login = null;
  assert.equal(await contact(), "ended");
  assert.deepEqual([offlineSettings.read(), deletedCaches], [null, ["device-copy"]]);
  login = { account: "ada", identity: "ada", session: "ada" };
  page.document.body.dataset.identity = "ada";
  await contact();
  assert.deepEqual(posted, []);
  sendAgain(allActions()[0], {});
  await contact();
  assert.deepEqual(posted.map((each) => each.id), [id]);
});

test("another account gets neither the copy nor the outbox", async () => {
  enqueue(message("one"));
  login = { account: "ada", identity: "ada#2", session: "2" };
  assert.equal(await contact(), "ended");
  page.document.body.dataset.identity = login.identity;
  await contact();
  assert.deepEqual([posted, allActions(), offlineSettings.read()], [[], [], null]);
});

test("a login deletes the copy of the previous user, whose outbox stays hidden until that user returns", async () => {
  const id = enqueue(message("one"));
  const others = { "offline-outbox/grace/1": "{}" };
  Object.assign(page.localStorage, { user: "grace", "chat-draft-grace-1": "{}", ...others });
  await (await import("../../static/js/app/privacy.js?next-page")).forgotten;
  assert.deepEqual(Object.keys(page.localStorage).sort(), [...Object.keys(others), `offline-outbox/ada/${id}`, "last-user", "user"].sort());
  assert.deepEqual(deletedCaches, ["device-copy"]);
  page.document.body.dataset.identity = "ada";
  assert.deepEqual(allActions().map((each) => each.id), [id]);
});

test("without a copy, an action is sent under the login of its page, unless the cloud was restored since", async () => {
  offlineSettings.remove();
  page.document.body.dataset.identity = "ada";
  login.session = "ada";
  for (const [text, restore] of [["sent", "17"], ["held", String(Date.now() / 1000)]]) {
    enqueue(message(text));
    login.restore = restore;
    await contact();
  }
  assert.deepEqual(posted.map((each) => each.text), ["sent"]);
  assert.match(allActions()[0].problem, /backup/);
});

test("the manifest follows the changes, and drops a source that is no longer available", () => {
  const entry = (address, version = "1") => ({ address, version, layout: "x" });
  const old = { mail: { entries: ["a", "b", "c"].map((each) => entry(each)) }, chat: { entries: [entry("d")] }, files: { entries: [{ address: "f" }] } };
  const next = withChanges(old, { versions: { files: "1", mail: "2" }, changes: { mail: { entries: [entry("c", "2")], removed: ["a"] } } });
  assert.deepEqual(inFetchOrder(next), [entry("c", "2"), entry("b"), { address: "f" }]);
});

test("an ordinary page keeps only what got no answer, and does not overtake it", async () => {
  await assert.rejects(sendOrEnqueue(message("refused"), () => Promise.reject(new Error("No."))));
  await sendOrEnqueue(message("one"), () => Promise.reject(Object.assign(new Error(), { retryable: true })));
  await sendOrEnqueue(message("two"), assert.fail);
  assert.deepEqual(allActions().map(({ fields }) => fields.text), ["one", "two"]);
  assert.throws(() => cancelAction(allActions()[0].id), /already been sent/);
});

test("a browser that says it is offline is believed only if the server does not answer", async (t) => {
  page.navigator.onLine = false;
  t.after(() => (page.navigator.onLine = true));
  assert.deepEqual(await sendOrEnqueue(message("one"), async () => "sent"), { result: "sent" });
  t.mock.method(globalThis, "fetch", () => Promise.reject(new TypeError("lost")));
  const { waiting } = await sendOrEnqueue(message("two"), assert.fail);
  cancelAction(waiting);
  assert.deepEqual(allActions(), []);
});

test("a full outbox says so, and a logout asks before it deletes it", () => {
  assert.throws(() => Array.from({ length: 201 }, () => enqueue(message("x"))), /full/);
  for (const isConfirmed of [false, true]) {
    const event = new Event("submit", { cancelable: true });
    globalThis.confirm = (question) => assert.match(question, /^200 items.*• Chat: x/s) ?? isConfirmed;
    prepareLogout(event);
    assert.deepEqual([event.defaultPrevented, allActions().length], isConfirmed ? [false, 0] : [true, 200]);
  }
});

test("a logout asks before it deletes the draft of a chat message", async () => {
  const { drafts } = await import("../../static/js/chat/drafts.js");
  drafts.save("C1-", { text: "half a thought", attachments: [], alsoToChannel: false });
  const event = new Event("submit", { cancelable: true });
  globalThis.confirm = (question) => assert.match(question, /^1 item.*• Chat: half a thought/s) ?? false;
  prepareLogout(event);
  assert.ok(event.defaultPrevented);
});

const listed = (versions) => Object.entries(versions).map(([name, version]) => ({ address: KEPT + name, url: name + version, version, places: [`/${name}`] }));
const contents = (cache) => [...cache.texts].filter(([address]) => !address.endsWith("index")).map(([, text]) => text).sort();
const echo = async (url) => new Response(url);
const cut = () => Promise.reject(new TypeError("lost"));

test("what is no longer listed goes first, and an interrupted update goes on with what is missing", async () => {
  const cache = memoryCache();
  await updateCopy(cache, listed({ a: "1", b: "1", c: "1" }), echo, { nowMs: 1 });
  const next = listed({ a: "1", b: "2" });
  await assert.rejects(updateCopy(cache, next, cut, { nowMs: 2 }));
  assert.deepEqual(contents(cache), ["a1", "b1"]);
  const index = await readIndex(cache);
  const found = ["/a", "/b/7", "/bc"].map((path) => itemAt(index, new URL(path, "https://cloud.test")));
  assert.deepEqual(found.map(({ item, isAbove }) => [item?.checkedMs, isAbove]), [[2, false], [1, true], [undefined, true]]);
  await updateCopy(cache, next, (url) => (url === "b2" ? echo(url) : cut()));
  assert.deepEqual(contents(cache), ["a1", "b2"]);
});

test("all addresses of a page find its item", () => {
  const items = { files: { places: ["/files", "/f/ada/1"] }, shared: { places: ["/mail/@team/inbox"] }, channel: { places: ["/chat/c/caf%C3%A9"] } };
  const addresses = {
    files: ["/files/", "/files/?sort=size", "/f/ada/1/", "/file/edit?id=ada/1", "/files/a.txt?preview=1&id=ada%2F1"],
    shared: ["/mail/%40team/inbox/"],
    channel: ["/chat/c/café", "/chat/c/caf%c3%a9"],
  };
  const at = (path) => itemAt({ items }, new URL(path, "https://cloud.test"));
  for (const [name, paths] of Object.entries(addresses)) {
    paths.forEach((path) => assert.deepEqual(at(path), { item: items[name], isAbove: false }, path));
  }
  assert.deepEqual(at("/file/edit?id=ada/2"), { item: items.files, isAbove: true });
});

test("an item that no longer fits is deleted and counted", async () => {
  const cache = memoryCache();
  await updateCopy(cache, listed({ a: "1" }), echo);
  await updateCopy(cache, listed({ a: "large", b: "1" }), echo, { maxBytes: 5 });
  assert.deepEqual([contents(cache), (await readIndex(cache)).missing], [["b1"], 1]);
});

test("the old reader works until the new one has its files", async () => {
  const cache = memoryCache();
  await updateCopy(cache, listed({ "static/1": "", reader: "1" }), echo);
  const next = listed({ "static/2": "", reader: "2" });
  await updateCopy(cache, next, async (url) => new Response(url, { status: url === "static/2" ? 404 : 200 }));
  assert.deepEqual(contents(cache), ["reader1", "static/1"]);
  await updateCopy(cache, next, echo);
  assert.deepEqual(contents(cache), ["reader2", "static/2"]);
});

test("an item that the server cannot give loses its old version, and holds up no other", async () => {
  const cache = memoryCache();
  await updateCopy(cache, listed({ a: "1", b: "1" }), echo);
  const load = (url) => (url === "a2" ? Promise.reject(Object.assign(new Error("busy"), { status: 503 })) : echo(url));
  await updateCopy(cache, listed({ a: "2", b: "2" }), load);
  assert.deepEqual([contents(cache), (await readIndex(cache)).missing], [["b2"], 1]);
});
