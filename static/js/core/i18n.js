// Texts in the language of the page, and numbers as the user's region writes them. The results are plain text.
//
// Pages in another language than English load their catalogue before all modules.

const { forms = {}, plurals = [] } = globalThis.catalogue ?? {};
const page = globalThis.document?.documentElement;

export const language = page?.lang || "en";
/** The locale for dates and numbers, or else that of the browser. Its calendar is the one of the server's dates and of the grids of months. */
export const region = new Intl.Locale(page?.dataset.region || new Intl.DateTimeFormat().resolvedOptions().locale, { calendar: "gregory" }).toString();

export const numberText = (number, options) => number.toLocaleString(region, options);

const formsOf = (key) => (Object.hasOwn(forms, key) ? forms[key] : null);
const filled = (text, values) => (values ? text.replace(/\{(\w+)\}/g, (_, name) => values[name]) : text);

/** Translate a text, which has to be a literal in double quotes. `values` has those that it names in braces. */
export const tr = (text, values) => filled(formsOf(text)?.[0] ?? text, values);

/** Like `tr`, for a text that has several meanings. */
export const trc = (context, text, values) => filled(formsOf(`${context}\x04${text}`)?.[0] ?? text, values);

/** Like `tr`, for a text that depends on a number. That is the value `count`. */
export const trn = (text, plural, count, values) => {
  // Above 100, the rules for plurals depend only on the last two digits.
  const form = formsOf(text)?.[plurals[count < 100 ? count : 100 + (count % 100)]];
  return filled(form ?? (count === 1 ? text : plural), { count: numberText(count), ...values });
};

/** Return the key of a shortcut. A letter of another script, such as Cyrillic, counts as the Latin one on the same key. */
export function shortcutKey({ key = "", code = "", shiftKey }) {
  if (!/^Key[A-Z]$/.test(code) || !/^(?![\p{sc=Latin}\p{sc=Common}])[\p{L}\p{M}]$/u.test(key)) {
    return key;
  }
  return shiftKey ? code[3] : code[3].toLowerCase();
}

/** Return whether a key belongs to an input method. Safari ends the composition before it reports the Enter that does so. */
export const isComposing = (event) => event.isComposing || event.keyCode === 229;
