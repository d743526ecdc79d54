import assert from "node:assert/strict";
import { test } from "node:test";
import { editsOf, formThatSets, openedWithDraft } from "../../static/js/tasks/edits.js";

test("a draft brings back only what was typed, so later changes by others stay", () => {
  const draft = new URLSearchParams({ csrf: "old", opened: '{"title": "Milk", "notes": "Two"}', title: "Milk", notes: "" });
  assert.deepEqual(editsOf(String(draft)), [["notes", ""]]);
  assert.deepEqual(editsOf(""), []);
});

test("a choice in the menu counts as a change, also if it is the default", () => {
  assert.deepEqual(editsOf(String(formThatSets({ priority: "0", due_time: "" }))), [["priority", "0"], ["due_time", ""]]);
});

test("a draft that hides a newer text stays based on the older one", () => {
  const draft = new URLSearchParams({ opened: '{"title": "Milk", "notes": "Two"}', title: "Milk", notes: "Three", calendar: "default" });
  const opened = openedWithDraft('{"title": "Oat milk", "notes": "Four"}', String(draft));
  assert.deepEqual(JSON.parse(opened), { title: "Oat milk", notes: "Two" });
});
