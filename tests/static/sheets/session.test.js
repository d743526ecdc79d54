// Sessions without a grid, on a real frontend.

import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, signUp } from "../browser.js";
import { described, randomOperation, seeded } from "./random-edits.js";

const set = (row, column, content) => ({ op: "set", sheet: 1, cells: [[row, column, content]] });
const areSaved = (...sessions) => eventually(() => sessions.forEach((each) => assert.equal(each.state, "saved")));
const hasFile = (user, text) => eventually(async () => assert.equal(await user.call("GET", "/dav/a.csv"), text));

/** Return a user with a file, and a function that opens it in a new tab. */
async function withFile(t, name, content) {
  const user = await signUp(t);
  await user.call("PUT", `/dav/${name}`, content);
  const [, address] = /data-url="\/f\/([^"]+)"/.exec(await user.request("/file/picker"));
  const [, id] = /data-document="(.+?)"/.exec(await user.request(`/file/edit?id=${address}`));
  const url = (route, query) => `/file/document/${id}/${route}?${new URLSearchParams({ ...query })}`;
  async function open(storageKey) {
    const tab = await user.open("/account");
    const session = Object.assign(new (await tab.import("js/sheets/session.js")).SheetSession(url, storageKey), { tab, returned: [] });
    session.on("returned", ({ text }) => session.returned.push(text));
    await areSaved(session);
    return session;
  }
  return { user, url, open };
}

test("three sessions with crossing edits and lost connections end with the workbook that the file has", async (t) => {
  const { user, url, open } = await withFile(t, "a.xlsx", "");
  const sessions = await Promise.all(["a", "b", "c"].map(open));
  const draw = seeded(1);
  for (let round = 0; round < 6; round++) {
    for (const session of [...sessions, ...sessions, ...sessions]) {
      session.edit([randomOperation(draw, session.workbook)]);
    }
    sessions[draw(3)].reconnect();
    await areSaved(...sessions);
  }
  await user.api("PUT", "cells?path=/a.xlsx&range=A1", { values: [["saved"]] });
  const stored = described(JSON.parse(await user.request(url("workbook"))).workbook);
  await eventually(() => sessions.forEach(({ workbook }) => assert.deepEqual(described(workbook), stored)));
});

test("what a closed tab has not sent finds its cell later", async (t) => {
  const { user, open } = await withFile(t, "a.csv", "a,1\nb,2\n");
  const [first, other] = await Promise.all(["own", "other"].map(open));
  user.setOnline(false);
  first.edit([set(1, 1, "late")]);
  assert.equal(first.unconfirmedText, "late");
  first.tab.close();
  user.setOnline(true);
  other.edit([{ op: "delete", sheet: 1, axis: "rows", at: 0, count: 1 }]);
  await areSaved(other);
  assert.equal((await open("own")).workbook.sheets[0].cells[0][1], "late");
  await hasFile(user, "b,late\n");
});

test("undo takes back the edits since the last key, also if no timer has run", async (t) => {
  const session = await (await withFile(t, "a.csv", "a,b,c\n")).open("own");
  session.edit([set(0, 0, "1")]);
  session.endStep();
  session.edit([set(0, 1, "2")]);
  session.edit([set(0, 2, "3")]);
  session.undo();
  assert.equal(session.workbook.sheets[0].cells.join(), "1,b,c");
  await areSaved(session);
});

test("an upload appears, and an unsent value is returned if its row has changed", async (t) => {
  const { user, open } = await withFile(t, "a.csv", "h,h\na,1\nb,2\n");
  const session = await open("own");
  for (const [value, upload, result] of [["kept", "h,h\nA,1\nb,2\n", "h,h\nA,1\nb,kept\n"], ["returned", "h,h\nb,2\nA,1\n", "h,h\nb,2\nA,1\n"]]) {
    user.setOnline(false);
    session.edit([set(2, 1, value)]);
    await user.call("PUT", "/dav/a.csv", upload);
    user.setOnline(true);
    await areSaved(session);
    await hasFile(user, result);
    assert.equal(`${session.workbook.sheets[0].cells.join("\n")}\n`, result);
  }
  assert.deepEqual(session.returned, ["returned"]);
});
