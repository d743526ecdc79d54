// What happens to a user's other tabs when the login ends. These tabs have no stream of events, as after a time offline.

import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, signUp } from "./browser.js";

const PASSWORD = "correct horse battery";

/** Return a tab that shows a secret, and that learns nothing from the server by itself. */
async function openDeafTab(user) {
  const tab = await user.open("/account");
  tab.hold(/\/(events|session)\b/);
  await tab.goto("/search?q=zebra");
  return tab;
}

const hasSecret = (tab) => tab.document.documentElement?.outerHTML.includes("zebra");

/** Let the session expire, and show the login page in a new tab. */
function expire(user) {
  user.cookieJar.removeAllCookiesSync();
  return user.open("/login");
}

async function logIn(tab, name) {
  await tab.user.post("/login", { name, password: PASSWORD }, "/login");
  await tab.goto("/account");
}

test("a colleague's login empties the other tabs before any response, and without a question", async (t) => {
  const [ada, colleague] = [await signUp(t), await signUp(t)];
  const tab = await openDeafTab(ada);
  const { window } = tab;
  window.addEventListener("beforeunload", (event) => event.preventDefault());
  const nextPage = tab.hold(/:\d+\/$/);

  await logIn(await expire(ada), colleague.name);
  await eventually(() => assert.equal(nextPage.count, 1));
  assert.ok(!hasSecret(tab));
  assert.ok(window.dispatchEvent(new window.Event("beforeunload", { cancelable: true })));

  nextPage.release();
  await eventually(() => assert.equal(tab.document.querySelector("meta[name=user]").content, colleague.name));
  assert.ok(!hasSecret(tab));
});

test("what a closed tab has not sent waits for its user, and its other drafts are not stored", async (t) => {
  const [ada, colleague] = [await signUp(t), await signUp(t)];
  const tab = await openDeafTab(ada);
  const { Drafts } = await tab.import("js/core/drafts.js");
  const [edit, draft] = [`text:document:${ada.name}:1:tab`, `chat-draft-${ada.name}-1`];
  tab.window.addEventListener("pagehide", () => [edit, draft].forEach((key) => new Drafts(key).save("", tab.document.title)));

  await logIn(await expire(ada), colleague.name);
  await eventually(() => assert.equal(tab.path, "/"));
  assert.match(ada.storage.get(edit), /zebra/);
  assert.ok(!ada.storage.has(draft));
});

test("a logout closes the other tabs, which store nothing", async (t) => {
  const ada = await signUp(t);
  const [tab, other] = [await openDeafTab(ada), await ada.open("/account")];
  const { Drafts } = await tab.import("js/core/drafts.js");
  const edit = `text:document:${ada.name}:1:tab`;
  tab.window.addEventListener("pagehide", () => new Drafts(edit).save("", "typed"));

  other.document.querySelector("form[action='/logout']").requestSubmit();
  await eventually(() => assert.ok(!hasSecret(tab)));
  assert.ok(!ada.storage.has(edit));
});

test("a tab stays while its own user logs in again", async (t) => {
  const ada = await signUp(t);
  const tab = await openDeafTab(ada);
  await logIn(await expire(ada), ada.name);
  tab.document.dispatchEvent(new tab.window.Event("visibilitychange", { bubbles: true }));
  assert.ok(hasSecret(tab));
});

for (const [type, properties] of [["pageshow", { persisted: true }], ["visibilitychange", {}]]) {
  test(`a frozen page that has missed a colleague's login is emptied at ${type}`, async (t) => {
    const ada = await signUp(t);
    const tab = await openDeafTab(ada);
    tab.hold(/./);
    ada.storage.set("user", "colleague").set("last-user", "colleague");
    tab.document.dispatchEvent(Object.assign(new tab.window.Event(type, { bubbles: true }), properties));
    assert.ok(!hasSecret(tab));
  });
}
