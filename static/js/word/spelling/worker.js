// Entry script of the Web Worker that runs Hunspell. The page talks to it through `checker.js`.

import { Proofreader } from "./proofreader.js";

/** @param {string} path */
async function download(path) {
  const response = await fetch(new URL(`../../../vendor/spelling/dictionaries/${path}`, import.meta.url));
  if (!response.ok) {
    throw new Error(`${path}: status ${response.status}`);
  }
  return response.text();
}

const proofreader = new Proofreader(async (name) => {
  const [hunspell, affixes, words] = await Promise.all([
    import("../../../vendor/spelling/dist/Hunspell.js"), download(`${name}/affixes.txt`), download(`${name}/words.txt`),
  ]);
  return hunspell.createHunspellFromStrings(affixes, words);
});

addEventListener("message", async ({ data: { changes, mistake } }) => {
  try {
    postMessage({ result: await (changes ? proofreader.check(changes) : proofreader.suggest(mistake)) });
  } catch (error) {
    postMessage({ error: String(error) });
  }
});
