// The keys are those of the layouts "ru", "gr", "fr" and "us(dvorak)" of xkeyboard-config.

import assert from "node:assert/strict";
import { test } from "node:test";
import { shortcutKey, useShortcutKeys } from "../../../static/js/core/i18n.js";

test("a key of another script counts as the one of a US keyboard", () => {
  const keys = [["и", "KeyB", "b"], ["β", "KeyB", "b"], ["ς", "KeyW", "w"], [";", "KeyQ", "q"], ["х", "BracketLeft", "["], ["ю", "Period", "."]];
  for (const [key, code, expected] of keys) {
    assert.equal(shortcutKey({ key, code }), expected);
  }
  for (const [key, code, expected] of [["Г", "KeyU", "U"], ["№", "Digit3", "#"], ["Ю", "Period", ">"]]) {
    assert.equal(shortcutKey({ key, code, shiftKey: true }), expected);
  }
});

test("a Latin layout keeps its keys wherever they are", () => {
  for (const [key, code] of [["a", "KeyQ"], ["'", "KeyQ"], [";", "KeyZ"], ["ù", "Quote"], ["Enter", "Enter"]]) {
    assert.equal(shortcutKey({ key, code }), key);
  }
});

test("a library sees Latin shortcuts, and typed letters as they are", () => {
  const element = new EventTarget();
  useShortcutKeys(element);
  const seen = [];
  element.addEventListener("keydown", ({ key }) => seen.push(key));
  for (const modifiers of [{ ctrlKey: true }, { metaKey: true }, {}, { ctrlKey: true, altKey: true }]) {
    element.dispatchEvent(Object.assign(new Event("keydown"), { key: "я", code: "KeyZ", ...modifiers }));
  }
  assert.deepEqual(seen, ["z", "z", "я", "я"]);
});
