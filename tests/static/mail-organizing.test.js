import assert from "node:assert/strict";
import { test } from "node:test";
import { checkedState, matchLabels, parentsFor, placeOf } from "../../static/js/mail/organizing.js";

const folders = ["Work", "Work/2026", "Workshop", "Trash", "Trash/Old", "Lost/Child"].map((path) => ({ id: path, path, name: path }));

test("a folder cannot be put into itself, nor into the trash unless it is there", () => {
  assert.deepEqual(parentsFor(folders, folders[0]).map(({ id }) => id), ["Workshop", "Lost/Child"]);
  assert.ok(parentsFor(folders, folders[4]).includes(folders[3]));
});

test("a folder whose parent is missing keeps its whole name", () => {
  assert.deepEqual(placeOf(folders[1], folders), { parent: "Work", name: "2026" });
  assert.deepEqual(placeOf(folders[5], folders), { parent: "", name: "Lost/Child" });
});

test("the label with the typed name comes first, and is not created again", () => {
  const [home, work] = [{ name: "Homework" }, { name: "Work" }];
  assert.deepEqual(matchLabels([home, work], " WORK"), { found: [work, home], isNew: false });
  assert.deepEqual(matchLabels([home, work], "home"), { found: [home], isNew: true });
  assert.deepEqual(matchLabels([home, work], " "), { found: [home, work], isNew: false });
});

test("a label that only some messages have is mixed", () => {
  assert.deepEqual([[], [true], [true, false]].map(checkedState), ["false", "true", "mixed"]);
});
