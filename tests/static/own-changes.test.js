// What lets an action follow the user's own change before the page is up to date.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Successors } from "../../static/js/calendar/successors.js";
import { isChanging, keysOf, noteChange, whenAnswered } from "../../static/js/files/unanswered.js";

const SPLIT = [
  { url: "/a?at=2", etag: "1", newUrl: "/b?at=3", newEtag: "7" },
  { url: "/a", etag: "1", newUrl: "/a", newEtag: "2" },
];

test("events follow a split of their series, and its undo", () => {
  const successors = new Successors();
  const present = () => ["/a?at=1", "/a?at=2"].map((url) => Object.values(successors.present({ url, etag: "1" })).join(" "));
  successors.add(SPLIT);
  assert.deepEqual(present(), ["/a?at=1 2", "/b?at=3 7"]);
  successors.addUndo(SPLIT, "3");
  assert.deepEqual(present(), ["/a?at=1 3", "/a?at=2 3"]);
});

test("an event that “Undo” brings back follows the changes that a view has shown meanwhile", () => {
  const successors = new Successors();
  const [first, second] = [["1", "2"], ["2", "3"]].map(([etag, newEtag]) => [{ url: "/a", etag, newUrl: "/a", newEtag }]);
  successors.add(first);
  successors.add(second);
  successors.clear();
  assert.equal(successors.present({ url: "/a", etag: "1" }).etag, "1");
  successors.addUndo(second, "4");
  assert.deepEqual(["1", "2", "3"].map((etag) => successors.present({ url: "/a", etag }).etag), ["4", "4", "4"]);
});

test("an event does not follow past a change by somebody else", () => {
  const successors = new Successors();
  successors.add(SPLIT);
  assert.deepEqual(successors.present({ url: "/a?at=2", etag: "0" }), { url: "/a?at=2", etag: "0" });
});

test("a request waits only for the changes of its own file, also for one that fails", async () => {
  const [a, b] = ["a", "b"].map((name) => keysOf("root", [{ name }]));
  let refuse = () => {};
  noteChange(a, new Promise((_, reject) => { refuse = reject; }));
  await whenAnswered(b);
  assert.deepEqual([isChanging(a), isChanging(b)], [true, false]);
  refuse();
  await whenAnswered(a);
  assert.equal(isChanging(a), false);
});
