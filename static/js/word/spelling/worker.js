// Entry script of the Web Worker that runs Hunspell. The page talks to it through `checker.js`.

import { filesOf } from "./languages.js";
import { Proofreader } from "./proofreader.js";

/** @param {string} path */
async function download(path) {
  const response = await fetch(new URL(`../../../vendor/spelling/dictionaries/${path}`, import.meta.url));
  if (!response.ok) {
    throw new Error(`${path}: status ${response.status}`);
  }
  return response.text();
}

/** @param {string} folder */
const downloadFolder = (folder) => Promise.all([download(`${folder}/affixes.txt`), download(`${folder}/words.txt`)]);

const proofreader = new Proofreader(async (name) => {
  const [hunspell, files] = await Promise.all([import("../../../vendor/spelling/dist/hunspell.mjs"), filesOf(name, downloadFolder)]);
  return hunspell.createHunspellFromStrings(...files);
});

addEventListener("message", async ({ data: { changes, mistake } }) => {
  try {
    postMessage({ result: await (changes ? proofreader.check(changes) : proofreader.suggest(mistake)) });
  } catch (error) {
    postMessage({ error: String(error) });
  }
});
