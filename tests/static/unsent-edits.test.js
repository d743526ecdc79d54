// What the browser keeps of unsent edits when a session ends.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";

class MemoryStorage {
  getItem(key) { return this[key] ?? null; }
  setItem(key, value) { this[key] = value; }
  removeItem(key) { delete this[key]; }
  clear() { Object.keys(this).forEach((key) => delete this[key]); }
}

const page = {
  localStorage: new MemoryStorage(),
  sessionStorage: new MemoryStorage(),
  document: { querySelector: () => ({ content: "ada" }), body: { dataset: {} } },
  navigator: {},
  indexedDB: { databases: async () => [] },
  isSecureContext: false,
  addEventListener() {},
  dispatchEvent() {},
};
Object.entries(page).forEach(([name, value]) => Object.defineProperty(globalThis, name, { value }));
const { prepareLogout } = await import("../../static/js/offline/logout.js");

const editsOf = (user) => ({
  [`document:${user}:1:tab`]: "{}",
  [`text:document:${user}:1:tab`]: "text",
  [`name:document:${user}:1`]: `Plan of ${user}.md`,
  [`refused:document:${user}:1:key`]: "{}",
  [`sheet:document:${user}:2:tab`]: "{}",
  [`returned:document:${user}:2:last`]: "{}",
});

beforeEach(() => [localStorage, sessionStorage].forEach((each) => each.clear()));

test("unsent edits outlast their session, but other drafts and a visitor's edits do not", async () => {
  Object.assign(localStorage, { user: "grace", "chat-draft-grace-1": "{}", "document:guest/link:1:tab": "{}", ...editsOf("grace") });
  Object.assign(sessionStorage, { user: "grace", "note:grace:root/a.txt": "{}" });
  await (await import("../../static/js/app/privacy.js?next-page")).forgotten;
  assert.deepEqual({ ...localStorage, "unfinished-logout": "" }, { user: "ada", "last-user": "ada", "unfinished-logout": "", ...editsOf("grace") });
  assert.deepEqual({ ...sessionStorage }, { user: "ada", "note:grace:root/a.txt": "{}" });
});

test("a logout names the user's own files with unsent edits, and deletes only these", () => {
  Object.assign(localStorage, { user: "ada", ...editsOf("ada"), ...editsOf("grace") });
  sessionStorage["note:ada:root/a.txt"] = "{}";
  const questions = [];
  for (const isConfirmed of [false, true]) {
    assert.ok(localStorage["document:ada:1:tab"]);
    globalThis.confirm = (question) => questions.push(question) && isConfirmed;
    prepareLogout(new Event("submit", { cancelable: true }));
  }
  assert.match(questions[0], /^3 items.*• Plan of ada.md\n• Changes to a document or spreadsheet\n• a.txt$/s);
  assert.deepEqual([{ ...localStorage }, { ...sessionStorage }], [{ user: "ada", ...editsOf("grace") }, {}]);
});
