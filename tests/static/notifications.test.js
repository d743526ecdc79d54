// Looking at the subject of a notification marks it as read, at whichever address.

import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, signUp } from "./browser.js";

const listed = async (user) => (await user.api("GET", "notifications")).notifications;
const hasOnly = (user, texts) => eventually(async () => assert.deepEqual((await listed(user)).map((each) => each.text).sort(), texts));

async function withShares(t) {
  const [ada, grace] = [await signUp(t), await signUp(t)];
  for (const name of ["Other", "Plans"]) {
    await grace.call("MKCOL", `/dav/${name}`);
    await grace.api("POST", "shares", { path: `/${name}`, recipient: ada.name });
  }
  await hasOnly(ada, ["Other", "Plans"]);
  return ada;
}

test("a page clears the notification of its subject, and no other", async (t) => {
  const ada = await withShares(t);
  await ada.open("/files/Plans/?sort=size");
  await hasOnly(ada, ["Other"]);
});

test("a subject that a script puts into the page counts once it is shown", async (t) => {
  const ada = await withShares(t);
  const tab = await ada.open("/notifications");
  const [other, plans] = (await listed(ada)).sort((a, b) => a.text.localeCompare(b.text)).map(({ key }) => key.slice(0, key.lastIndexOf("/")));
  tab.document.body.insertAdjacentHTML("beforeend", `<p hidden data-subject="${other}"></p><p data-subject="${other.slice(0, -1)} ${plans}"></p>`);
  await hasOnly(ada, ["Other"]);
});

test("opening a notification clears it, whatever its page shows", async (t) => {
  const ada = await withShares(t);
  const tab = await ada.open("/notifications");
  tab.hold(/\/files\//);
  (await tab.find("#notifications a[data-key]", "Plans")).click();
  await hasOnly(ada, ["Other"]);
});
