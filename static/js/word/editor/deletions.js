// Counts the letters and digits that edits take off the pages. If a save lacks more, the server reports lost text.

const LETTERS = /[\p{L}\p{N}]/gu;
// As the user sees it: with the results of fields, and without hidden text.
const AS_SHOWN = { fields: "result" };

/** Return how many letters of the texts `before` are not in the texts `after`. @param {string[]} before @param {string[]} after */
function countMissing(before, after) {
  /** @type {Map<string, number>} */
  const balance = new Map();
  for (const letter of before.join("").match(LETTERS) ?? []) {
    balance.set(letter, (balance.get(letter) ?? 0) + 1);
  }
  for (const letter of after.join("").match(LETTERS) ?? []) {
    balance.set(letter, (balance.get(letter) ?? 0) - 1);
  }
  return [...balance.values()].reduce((sum, each) => sum + Math.max(each, 0), 0);
}

export class Deletions {
  /** The total of all edits so far. */
  count = 0;
  #engine;
  /** @type {Map<string, string>} The text of each paragraph, by its id. */
  #texts = new Map();

  /** @param {import("./context.js").Engine} engine */
  constructor(engine) {
    this.#engine = engine;
    this.readAll();
    engine.on("paragraphsChange", (/** @type {any} */ { added, changed, deleted }) => this.#follow([...added, ...changed, ...deleted]));
  }

  /** Call this after another content has been loaded. */
  readAll() {
    this.#texts = new Map(this.#engine.getParagraphs(AS_SHOWN).map((/** @type {any} */ each) => [each.blockId, each.acceptedText]));
  }

  /** @param {string[]} ids of the paragraphs that an edit has touched */
  #follow(ids) {
    const before = ids.map((id) => this.#texts.get(id) ?? "");
    const after = ids.map((id) => this.#engine.getParagraphText(id, AS_SHOWN)?.acceptedText ?? "");
    ids.forEach((id, index) => this.#texts.set(id, after[index]));
    this.count += countMissing(before, after);
  }
}
