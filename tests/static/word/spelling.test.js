// The spell check, with the real Hunspell and dictionaries.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { createHunspellFromStrings } from "hunspell-wasm";
import { filesOf } from "../../../static/js/word/spelling/languages.js";
import { Proofreader } from "../../../static/js/word/spelling/proofreader.js";
import { withoutClitics, wordsOf } from "../../../static/js/word/spelling/words.js";

const GERMAN = "Wir haben die Messergebnisse mit dem Forschungsantrag verglichen, und das ist nicht ein Feler.";
const dictionaries = new Map();

const read = (folder) => ["index.aff", "index.dic"].map((file) => readFileSync(new URL(file, import.meta.resolve(`dictionary-${folder}`)), "utf8"));

function newProofreader(loaded = []) {
  return new Proofreader((name) => {
    loaded.push(name);
    return dictionaries.getOrInsertComputed(name, async () => createHunspellFromStrings(...await filesOf(name, read)));
  });
}

const paragraph = (text, tag) => [{ text, start: 0, tag }];
const wordsById = (found) => Object.fromEntries([...found].map(([id, mistakes]) => [id, mistakes.map(({ word }) => word)]));

async function wrongWords(text, tag, loaded = []) {
  return wordsById(await newProofreader(loaded).check(new Map([["a", paragraph(text, tag)]]))).a;
}

test("each language accepts its ordinary words, and finds a mistake", async () => {
  for (const [tag, text, wrong] of [
    ["en-US", "“We don’t recieve well-known colors,” Ada's friends' dog said, e.g. twice.", "recieve"],
    ["en-GB", "A colour, a color.", "color"],
    ["en-CA", "Organize a colour chekc.", "chekc"],
    ["de-DE", "Haustürschlüssel, Forschungs- und Lehrauftrag, E-Mail-Adresse usw. z. B. Straße, Strasse", "Strasse"],
    ["de-DE", "Geht’s, gibt's, gept’s", "gept’s"],
    ["de-CH", "Grosse Strassen, grösser, Fussballplatz, er heisst, Feler", "Feler"],
    ["fr-FR", "Aujourd’hui, l’été a-t-il jusqu’à 30 °C ? Cœur, ortografe.", "ortografe"],
    ["es-MX", "¿Dónde están? Dímelo mañana, nin\u0303o, en la canción o cancion.", "cancion"],
  ]) {
    assert.deepEqual(await wrongWords(text, tag), [wrong], tag);
  }
});

test("soft hyphens and other invisible characters do not split a word", async () => {
  const text = "wonderf\u00ADul self\u200Cless exc\u2060ellent mis\u00ADtaek";
  assert.deepEqual(await wrongWords(text, "en-US"), ["mis\u00ADtaek"]);
});

test("addresses, acronyms, numbers and other scripts are not checked", async () => {
  const text = "https://exmaple.org/a-bcdd ada@exmaple.org notse.txt my_naem NMRX CO2x 3rd Привет 请看report和reprot";
  assert.deepEqual(await wrongWords(text, "en-US"), ["reprot"]);
});

test("only the wrong part of a word with hyphens is marked, at its offset in the paragraph", async () => {
  const found = await newProofreader().check(new Map([["a", [{ text: "😀 well-knwon", start: 10, tag: "en" }]]]));
  assert.deepEqual(found.get("a"), [{ word: "knwon", start: 18, dictionaries: ["en"] }]);
});

test("a dictionary is loaded only for a word of its language", async () => {
  const loaded = [];
  assert.deepEqual(await wrongWords("Il gatto è nella casa con le zampe del cane", "it-IT", loaded), []);
  await wrongWords("123 你好", "fr-FR", loaded);
  await wrongWords(GERMAN, "en-US", loaded);
  assert.deepEqual(loaded, ["de"]);
});

test("a wrong tag yields to the text, and a heading follows the text with its tag", async () => {
  const proofreader = newProofreader();
  const check = async (id, text, tag = "en-US") => wordsById(await proofreader.check(new Map([[id, text && paragraph(text, tag)]])));
  assert.deepEqual(await check("heading", "Einleitung"), { heading: ["Einleitung"] });
  assert.deepEqual(await check("body", GERMAN), { heading: [], body: ["Feler"] });
  assert.deepEqual(await check("quote", "bonjour", "fr-FR"), { quote: [] });
  assert.deepEqual(await check("body", null), { heading: ["Einleitung"] });
});

test("suggestions are whole words", async () => {
  const proofreader = newProofreader();
  const german = await proofreader.suggest({ word: "Strasse", dictionaries: ["de"] });
  assert.equal(german[0], "Straße");
  assert.ok(!german.some((each) => each.startsWith("-")));
  assert.ok((await proofreader.suggest({ word: "doesnt", dictionaries: ["en"] })).includes("doesn’t"));
});

test("a word with swapped letters is the first suggestion", async () => {
  for (const [word, name, meant] of [["Teh", "en", "The"], ["adn", "en", "and"], ["nciht", "de", "nicht"]]) {
    assert.equal((await newProofreader().suggest({ word, dictionaries: [name] }))[0], meant);
  }
});

test("the personal dictionary stores a word without its clitics", () => {
  assert.deepEqual(["Okonkwo’s", "d'Okonkwo", "O'Neill"].map(withoutClitics), ["Okonkwo", "Okonkwo", "O'Neill"]);
});

test("the words of any text are where they are said to be, in order", () => {
  const pieces = ["a", "É", "e\u0301", " ", "-", "’", ".", "😀", "字", "1", "\ufffc", "\t", "@"];
  let seed = 1;
  const random = () => pieces[(seed = seed * 48271 % 2147483647) % pieces.length];
  for (let round = 0; round < 300; round++) {
    const text = Array.from({ length: 30 }, random).join("");
    let end = 0;
    for (const { word, start } of wordsOf(text)) {
      assert.ok(start >= end && text.startsWith(word, start), text);
      end = start + word.length;
    }
  }
});
