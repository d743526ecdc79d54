// What becomes of a message that is being written when the session ends.

import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, signUp } from "./browser.js";

const PASSWORD = "correct horse battery";

/** Return a tab with a draft whose subject is saved. */
async function beginDraft(user) {
  const tab = await user.open("/mail/compose");
  await tab.fill("Subject", "Plan");
  await tab.find("#status", "Draft saved");
  return tab;
}

const logIn = (user, name = user.name) => user.post("/login", { name, password: PASSWORD }, "/login");
const keptTexts = (user) => [...user.storage.values()].filter((each) => each.includes("zebra"));

test("what cannot be saved any more returns to its draft after the next login", async (t) => {
  const ada = await signUp(t);
  const tab = await beginDraft(ada);
  const { path } = tab;
  ada.cookieJar.removeAllCookiesSync();
  await tab.fill("Subject", "Plan zebra");
  await tab.find("#problem", "waits in this browser");
  await tab.goto("/login");

  await logIn(ada);
  await tab.goto(path);
  await tab.find("#status", "Draft saved");
  assert.deepEqual(keptTexts(ada), []);
  assert.match(await ada.request("/mail/drafts"), /Plan zebra/);
});

test("the last keys before the page learns of the end are kept, and only their author sees them", async (t) => {
  const [ada, colleague] = [await signUp(t), await signUp(t)];
  const tab = await ada.open("/mail/compose");
  tab.hold(/\/mail\/save/);
  await tab.fill("Subject", "Plan zebra");
  const { path } = tab;
  ada.cookieJar.removeAllCookiesSync();
  const { request } = await tab.import("js/core/http.js");
  request("/notifications/state").catch(() => {});
  await eventually(() => assert.equal(tab.loadCount, 2));
  await tab.goto("/login");

  await logIn(ada, colleague.name);
  for (const page of ["/offline/outbox", path]) {
    await tab.goto(page);
    assert.ok([...tab.document.querySelectorAll("input, textarea")].every(({ value }) => !value.includes("zebra")));
  }

  ada.cookieJar.removeAllCookiesSync();
  await logIn(ada);
  await tab.goto("/offline/outbox");
  await eventually(() => assert.equal(tab.document.querySelector("#outbox [name=subject]").value, "Plan zebra"));
  await tab.goto(path);
  assert.equal(tab.document.querySelector("#subject").value, "Plan zebra");
});

test("a page that is left while the session lasts, or by a logout, keeps nothing", async (t) => {
  const ada = await signUp(t);
  const [left, open] = [await ada.open("/mail/compose"), await ada.open("/mail/compose")];
  await left.fill("Subject", "Plan zebra");
  await left.goto("/account");
  assert.deepEqual(keptTexts(ada), []);

  open.hold(/\/mail\/save/);
  await open.fill("Subject", "Plan zebra");
  left.document.querySelector("form[action='/logout']").requestSubmit();
  await eventually(() => assert.equal(open.loadCount, 2));
  assert.deepEqual(keptTexts(ada), []);
});
