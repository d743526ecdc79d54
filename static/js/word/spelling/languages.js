// Chooses the dictionaries for a text, from its language tag and its most common words.

/** @typedef {Record<string, number>} Votes How many common words of each language a text has. */

// Words that are frequent in one of these languages, and rare in the others.
const COMMON_WORDS = {
  de: "der das und ist nicht ein eine einen zu von mit auf für im dem sich wir ich sie werden wird sind auch bei nach oder wurde",
  en: "the and of to is that for with are this be from have it we you not by at which were they our",
  es: "el los las del por con para una es está como más pero sus al muy también este esta lo",
  fr: "le les et est une dans pour qui sur pas au aux avec nous vous ce cette sont il elle je ne du",
};
const LANGUAGE_OF_WORD = new Map(Object.entries(COMMON_WORDS).flatMap(([language, words]) => words.split(" ").map((word) => [word, language])));
const MIN_VOTES = 3;
const AMERICAN_REGIONS = ["", "us", "ph", "pr"];

/**
 * Return the two files of a dictionary. Swiss German is German with "ss" for "ß".
 * @param {string} name @param {(folder: string) => Promise<string[]>} read returns the affixes and the words in a folder of dictionaries/
 */
export async function filesOf(name, read) {
  const [affixes, words] = await read(name === "de-ch" ? "de" : name);
  return [affixes, name === "de-ch" ? words.replaceAll("ß", "ss") : words];
}

/** Count the common words of a text. @param {string} text @returns {Votes} */
export function votesOf(text) {
  /** @type {Votes} */
  const votes = {};
  for (const [word] of text.toLowerCase().matchAll(/\p{L}+/gu)) {
    const language = LANGUAGE_OF_WORD.get(word);
    if (language) {
      votes[language] = (votes[language] ?? 0) + 1;
    }
  }
  return votes;
}

/** Return the language that clearly leads, or "". @param {Votes} votes */
export function winnerOf(votes) {
  const [[language, first] = ["", 0], [, second] = ["", 0]] = Object.entries(votes).sort((a, b) => b[1] - a[1]);
  return first >= MIN_VOTES && first > 2 * second ? language : "";
}

/**
 * Return the names of the dictionaries for a text. A word is correct if one of them has it.
 *
 * Many files are tagged with the language of their author's computer, so the `detected` language wins. But only the languages of
 * `COMMON_WORDS` can be detected, so a text that is tagged with another one is not checked.
 * @param {string} tag such as "de-CH" @param {string} detected a language, or ""
 * @returns {string[]}
 */
export function dictionariesFor(tag, detected) {
  const [language, region = ""] = tag.toLowerCase().split(/[-_]/);
  if (!Object.hasOwn(COMMON_WORDS, language)) {
    return [];
  }
  if (detected && detected !== language) {
    return detected === "en" ? ["en", "en-gb"] : [detected];
  }
  if (language === "en" && !AMERICAN_REGIONS.includes(region)) {
    return region === "ca" ? ["en", "en-gb"] : ["en-gb"];
  }
  return [language === "de" && ["ch", "li"].includes(region) ? "de-ch" : language];
}
