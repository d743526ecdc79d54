// Recognizes the strings and formats that Excel reads or writes by the user's region. The engine follows US conventions for them, and
// marks the result as uncertain.

// No number or date is longer, and the patterns would take quadratic time.
const MAX_LENGTH = 255;
const INTEGER = /^\(?[-+]?\s*\d+(e[-+]?\d+)?\s*%?\)?$/i;
const ISO_DATE_OR_TIME = /^(\d{4}-\d\d?-\d\d?)?[ T]*(\d+(:\d*){1,2}( ?[ap]m?)?|\d+ [ap]m?)?$/i;
// The months of English, German, French and Spanish, by their shortest names.
const MONTHS = "jan jän feb fév mar mär mrz apr avr abr may mai jun jul jui aug aoû ago sep oct okt nov dec dez déc dic ene";
const MONTH_ENDINGS = "uary uar vier v ner ruary ruar rier r rero ch z s zo il e i n o y llet l io ust t sto tember tembre tiembre ober obre ubre ember embre iembre ro";
const choice = (/** @type {string} */ words) => `(?:${words.replaceAll(" ", "|")})`;
const WORD = new RegExp(`^(?:${choice(MONTHS)}${choice(MONTH_ENDINGS)}?|eur|usd|gbp|chf|fr|kr|zł|de|am|pm|[apet])$`, "i");
const WORDS = /[a-zà-ÿł]+/gi;
const DIGITS_AND_SIGNS = /^[\s\d.,'’%()+\-/:$€£¥₹]+$/;
const SEPARATOR_OR_CURRENCY = /[.,'’$€£¥₹a-z]|\d\s\d{3}(?!\d)/i;
const SHORT_DATE = /^\d{1,4}[-/]\d{1,4}([-/]\d{1,4})?(\s|$)/;
// The day and year letters of German, French and Spanish, the names of months and days, and fractions of a second.
const REGIONAL_DATE_CODES = /tt|jj|aa|mmm|ddd|s[.,]0/i;
const REGIONAL_NUMBER_CODES = /[.,]|tt|jj|aa/i;

/**
 * Return whether regions differ on the number for which a string stands, as for "1.234", "1,5", "$5" or "2/3/2026".
 * @param {string} text
 */
export function isRegionalText(text) {
  if (text.length > MAX_LENGTH || !/\d/.test(text)) {
    return false;
  }
  const trimmed = text.trim();
  if (INTEGER.test(trimmed) || ISO_DATE_OR_TIME.test(trimmed)) {
    return false;
  }
  const withoutKnownWords = trimmed.replace(WORDS, (word) => (WORD.test(word) ? " " : word));
  return DIGITS_AND_SIGNS.test(withoutKnownWords) && (SEPARATOR_OR_CURRENCY.test(trimmed) || SHORT_DATE.test(trimmed));
}

/**
 * Return whether regions differ on what a number format gives.
 * @param {string} codes the format without its literal strings @param {boolean} isDate
 */
export const isRegionalFormat = (codes, isDate) => (isDate ? REGIONAL_DATE_CODES : REGIONAL_NUMBER_CODES).test(codes);
