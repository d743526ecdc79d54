// The registry of all spreadsheet functions. Most are implemented in this directory; some with only scalar arguments are delegated to
// Univer.

import { AGGREGATES } from "./aggregates.js";
import { ARRAYS } from "./arrays.js";
import { BESSEL } from "./bessel.js";
import { BORROWED_NAMES, borrowed } from "./borrowed.js";
import { CASH_FLOWS } from "./cash-flows.js";
import { CELL_INFO } from "./cell-info.js";
import { COMPLEX } from "./complex.js";
import { CONDITIONALS } from "./conditionals.js";
import { COUNTING } from "./counting.js";
import { DATABASES } from "./databases.js";
import { DATES } from "./dates.js";
import { DEPRECIATION } from "./depreciation.js";
import { DISTRIBUTIONS } from "./distributions.js";
import { FORMATTING } from "./formatting.js";
import { GROUPING } from "./grouping.js";
import { LOGIC } from "./logic.js";
import { LOOKUPS } from "./lookups.js";
import { MATRICES } from "./matrices.js";
import { NUMBERS } from "./numbers.js";
import { PAIRS } from "./pairs.js";
import { PIVOTS } from "./pivots.js";
import { PLACES } from "./places.js";
import { REGEX } from "./regex.js";
import { RESHAPING } from "./reshaping.js";
import { SECURITIES } from "./securities.js";
import { STATISTICS } from "./statistics.js";
import { SUBTOTALS } from "./subtotals.js";
import { TEXTS } from "./texts.js";
import { UNITS } from "./units.js";
import { DOUBTING_OMISSIONS, UNSPECIFIED_ARGUMENTS } from "./unspecified.js";
import { XML } from "./xml.js";

/** @typedef {import("./definitions.js").Definition} Definition */

/** @type {Record<string, Definition>} */
const OWN = {
  ...AGGREGATES, ...ARRAYS, ...BESSEL, ...CASH_FLOWS, ...CELL_INFO, ...COMPLEX, ...CONDITIONALS, ...COUNTING, ...DATABASES, ...DATES,
  ...DEPRECIATION, ...DISTRIBUTIONS, ...FORMATTING, ...GROUPING, ...LOGIC, ...LOOKUPS, ...MATRICES, ...NUMBERS, ...PAIRS, ...PIVOTS,
  ...PLACES, ...REGEX, ...RESHAPING, ...SECURITIES, ...STATISTICS, ...SUBTOTALS, ...TEXTS, ...UNITS, ...XML,
};
// Function names from before Excel 2010, mapped to their current names.
const OLD_NAMES = {
  BETAINV: "BETA.INV", BINOMDIST: "BINOM.DIST", CHIDIST: "CHISQ.DIST.RT", CHIINV: "CHISQ.INV.RT", CHITEST: "CHISQ.TEST", CONFIDENCE: "CONFIDENCE.NORM",
  COVAR: "COVARIANCE.P", CRITBINOM: "BINOM.INV", FDIST: "F.DIST.RT", FINV: "F.INV.RT", FORECAST: "FORECAST.LINEAR", FTEST: "F.TEST",
  GAMMADIST: "GAMMA.DIST", GAMMAINV: "GAMMA.INV", LOGINV: "LOGNORM.INV", NORMDIST: "NORM.DIST", NORMINV: "NORM.INV", NORMSINV: "NORM.S.INV",
  PERCENTRANK: "PERCENTRANK.INC", POISSON: "POISSON.DIST", TINV: "T.INV.2T", TTEST: "T.TEST", ZTEST: "Z.TEST",
};
for (const [old, name] of Object.entries(OLD_NAMES)) {
  OWN[old] = OWN[name];
}
export const FUNCTION_NAMES = new Set([...Object.keys(OWN), ...BORROWED_NAMES]);

// Functions from Excel's Analysis ToolPak, which return #VALUE! for a boolean argument.
const OF_TOOLPAK = new RegExp(`^(${[
  "BESSEL.|(BIN|DEC|HEX|OCT)2.*|COMPLEX|DELTA|EDATE|EOMONTH|ERF.*|GESTEP|IMPOWER|MROUND|MULTINOMIAL|QUOTIENT|SERIESSUM",
  "CUM.*|DOLLAR(DE|FR)|EFFECT|FVSCHEDULE|NOMINAL|TBILL.*|XIRR|XNPV",
].join("|")})$`);
// More Analysis ToolPak functions, for which Excel's result for a boolean argument is unknown.
const UNCHECKED_OF_TOOLPAK = /^(ACCRINTM|(AMOR|COUP|ODD[FL]|PRICE|YIELD).*|DISC|M?DURATION|FACTDOUBLE|INTRATE|RECEIVED)$/;
// Functions that Excel lacks, so its users may have given these names to LAMBDAs.
const NOT_IN_EXCEL = new Set([
  "ARRAY_CONSTRAIN", "AVERAGE.WEIGHTED", "COMPARE", "DIVIDED", "EPOCHTODATE", "FLATTEN", "IMCOTH", "IMLOG", "IMTANH", "ISBETWEEN", "ISDATE",
  "ISEMAIL", "ISURL", "MARGINOFERROR", "MINUS", "MULTIPLY", "NUMBERSTRING", "PLUS", "REGEXMATCH", "ROUNDBANK", "TO_DATE",
]);

export class Functions {
  /** @type {Map<string, Definition>} */
  #known = new Map();

  /** @param {(name: string) => any} library returns a package of Univer. The server loads it only if it is asked for. */
  constructor(library) {
    this.library = library;
  }

  /** @param {string} name in capitals */
  has(name) {
    return FUNCTION_NAMES.has(name);
  }

  /** @param {string} name in capitals */
  find(name) {
    if (!this.#known.has(name) && this.has(name)) {
      const definition = OWN[name] ?? borrowed(name, this.library("engine-formula"));
      if (OF_TOOLPAK.test(name)) {
        definition.truthValues = "errors";
      } else if (UNCHECKED_OF_TOOLPAK.test(name)) {
        definition.truthValues = "uncertain";
      }
      definition.isUnspecified = UNSPECIFIED_ARGUMENTS[name];
      definition.doubtsOmissions = DOUBTING_OMISSIONS.includes(name);
      definition.canBeReplaced = NOT_IN_EXCEL.has(name);
      this.#known.set(name, definition);
    }
    return this.#known.get(name);
  }
}
