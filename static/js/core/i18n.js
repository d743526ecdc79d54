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

// The keys beside the letters on a US keyboard, without and with Shift. Russian has letters there.
const SIGN_KEYS = { Backquote: "`~", BracketLeft: "[{", BracketRight: "]}", Semicolon: ";:", Quote: "'\"", Comma: ",<", Period: ".>", Backslash: "\\|" };
// Signs that take the place of a shortcut's key: in Greek, and in Russian and Ukrainian.
const REPLACED_KEYS = { "KeyQ ;": "q", "KeyQ :": "Q", "KeyW ΅": "W", "Digit3 №": "#" };

/** Return the key of a shortcut. A letter of another script, such as Cyrillic, counts as what a US keyboard has on the same key. */
export function shortcutKey({ key = "", code = "", shiftKey }) {
  if (!/^(?![\p{sc=Latin}\p{sc=Common}])[\p{L}\p{M}]$/u.test(key)) {
    return REPLACED_KEYS[`${code} ${key}`] ?? key;
  }
  const characters = /^Key[A-Z]$/.test(code) ? code[3].toLowerCase() + code[3] : SIGN_KEYS[code];
  return characters?.[shiftKey ? 1 : 0] ?? key;
}

/** Let a library that compares `event.key` see the `shortcutKey` of what is pressed with Ctrl or ⌘ within an element. */
export function useShortcutKeys(element, signal) {
  element.addEventListener("keydown", (event) => {
    // Windows reports AltGr, which types characters, as Ctrl with Alt.
    if (event.metaKey || (event.ctrlKey && !event.altKey)) {
      Object.defineProperty(event, "key", { value: shortcutKey(event), configurable: true });
    }
  }, { signal, capture: true });
}

/** Return whether a key belongs to an input method. Safari ends the composition before it reports the Enter that does so. */
export const isComposing = (event) => event.isComposing || event.keyCode === 229;
