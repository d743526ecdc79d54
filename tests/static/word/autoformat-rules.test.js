import assert from "node:assert/strict";
import { test } from "node:test";
import { linkAfter, listAfter, quoteAfter } from "../../../static/js/word/editor/autoformat-rules.js";

const typed = (keys, language) => [...keys].reduce((before, key) => before + quoteAfter(before, key, language), "");

function linkIn(text) {
  const link = linkAfter(text);
  return link && [text.slice(link.start, link.end), link.href];
}

test("only a marker at the beginning of a paragraph starts a list", () => {
  assert.deepEqual(["1.", "-", "*"].map(listAfter), ["ordered", "bullet", "bullet"]);
  for (const before of ["", "2026.", "a -", "--", "1", "constructor"]) {
    assert.equal(listAfter(before), null, before);
  }
});

test("a link ends before the punctuation of its sentence", () => {
  assert.deepEqual(linkIn("See https://example.org/a?b=1."), ["https://example.org/a?b=1", "https://example.org/a?b=1"]);
  assert.deepEqual(linkIn("(www.example.org),"), ["www.example.org", "https://www.example.org/"]);
  assert.deepEqual(linkIn("(http://example.org/A_(b))"), ["http://example.org/A_(b)", "http://example.org/A_(b)"]);
  assert.deepEqual(linkIn("„ada@example.org“"), ["ada@example.org", "mailto:ada@example.org"]);
  assert.deepEqual(linkIn("\ufffcHTTP://intranet"), ["HTTP://intranet", "http://intranet/"]);
});

test("file names, mentions and incomplete or unsafe addresses stay text", () => {
  for (const before of ["", "report.md", "e.g.", "@ada", "ada@home", "3@4.", "https://", "www.", "awww.no.way", "javascript://a.b", "www.example.org and"]) {
    assert.equal(linkAfter(before), null, before);
  }
});

test("quotes follow the language", () => {
  const expected = {
    "en-US": "“a ‘b’ c”",
    de: "„a ‚b‘ c“",
    "de-CH": "«a ‹b› c»",
    "fr-FR": "«\u00a0a ‘b’ c\u00a0»",
    "es-ES": "«a ‘b’ c»",
    "es-MX": "“a ‘b’ c”",
    pl: "„a ‚b’ c”",
    sv: "”a ’b’ c”",
    "he-IL": "\"a 'b' c\"",
    "x-none": "“a ‘b’ c”",
  };
  for (const [language, text] of Object.entries(expected)) {
    assert.equal(typed("\"a 'b' c\" (\"a 'b' c\")", language), `${text} (${text})`);
  }
});

test("an apostrophe is the same in all languages", () => {
  assert.equal(typed("\"Wie geht's?\"", "de"), "„Wie geht’s?“");
  assert.equal(typed("l'\"eau\" d'ici", "fr"), "l’«\u00a0eau\u00a0» d’ici");
});

test("a quote closes after a dash or a digit, but inches and addresses keep straight ones", () => {
  assert.equal(typed('"Wait—" in "2026", a 5" disk', "en"), '“Wait—” in “2026”, a 5" disk');
  assert.equal(typed("https://example.org/it's 'www.example.org'", "en"), "https://example.org/it's ‘www.example.org’");
});
