// The parts of chat that need no page.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { styledPieces } from "../../../static/js/chat/markup.js";
import { ranked, withUse } from "../../../static/js/chat/reaction-ranking.js";
import { merged, statusAt, waitMs } from "../../../static/js/chat/status-list.js";

test("typed text has the styles that the server gives it", () => {
  for (const [text, expected] of JSON.parse(readFileSync(new URL("markup-samples.json", import.meta.url), "utf8"))) {
    const pieces = styledPieces(text);
    assert.equal(pieces.map((each) => each.text).join(""), text);
    for (const style of ["bold", "italic", "strike", "code", "link", "quote"]) {
      const words = pieces.filter(({ styles }) => styles.includes(style)).flatMap((each) => each.text.match(/[\p{L}\p{N}]+/gu) ?? []);
      assert.equal(words.join(" "), expected[style] ?? "", `${style} in ${text}`);
    }
  }
});

test("a habit changes the frequent reactions, and a single use does not", () => {
  const after = (uses) => ranked(uses.reduce(withUse, null));
  assert.deepEqual(after(["🍕"]).slice(0, 4), ["👍", "❤️", "✅", "🍕"]);
  assert.equal(after(["🍕", "🍕"])[0], "🍕");
  assert.equal(after([...Array(1000).fill("👍"), ...Array(50).fill("🍕")])[0], "🍕");
  assert.equal(after(Array.from({ length: 80 }, (_, index) => String.fromCodePoint(0x1f600 + index))).length, 40);
});

test("statuses follow their events, and a gap is noticed", () => {
  const away = { emoji: "🌴", text: "", ends: null };
  const list = { cursor: "a", statuses: { ada: away, bob: away } };
  assert.deepEqual(merged(list, { after: "a", cursor: "b", statuses: { ada: null } }), { cursor: "b", statuses: { bob: away } });
  assert.deepEqual(merged(list, { after: "", cursor: "b", statuses: {} }).statuses, {});
  assert.equal(merged(list, { after: "x", cursor: "b", statuses: {} }), null);
  assert.equal(statusAt(list, "constructor", 0), null);
});

test("a status ends without an event", () => {
  const list = { cursor: "a", statuses: { ada: { ends: 10 }, bob: { ends: 1e9 } } };
  assert.deepEqual([9000, 10_000].map((nowMs) => [Boolean(statusAt(list, "ada", nowMs)), waitMs(list, nowMs)]), [[true, 1000], [false, 60_000]]);
});
