// Tests, by function name, for arguments whose correct result is unknown: spreadsheet apps disagree, and we have neither documentation nor
// results from Excel. A formula with such arguments is marked uncertain.

/**
 * Return a test for whether the argument at `index` is present but empty, as in F(1,).
 * @param {number} index @returns {(...values: unknown[]) => boolean}
 */
const isEmptyAt = (index) => (...values) => index < values.length && values[index] === undefined;

/** @param {any[]} values */
const hasUnknownCaseMode = (...values) => ![undefined, 0, 1].includes(values[3]);

/** Excel returns #N/A for some omitted arguments of these functions. */
export const DOUBTING_OMISSIONS = ["GCD", "LCM", "MROUND"];

/** @type {Record<string, (...values: any[]) => boolean>} */
export const UNSPECIFIED_ARGUMENTS = {
  EXPAND: isEmptyAt(3),
  HYPERLINK: isEmptyAt(1),
  "NETWORKDAYS.INTL": (_first, _last, weekend) => weekend === null,
  PROB: isEmptyAt(3),
  RRI: (_periods, present, future) => present * future < 0,
  SYD: (_cost, salvage) => salvage < 0,
  TEXTAFTER: hasUnknownCaseMode,
  TEXTBEFORE: hasUnknownCaseMode,
  TEXTSPLIT: isEmptyAt(5),
  VDB: (cost, salvage) => salvage > cost,
  "WORKDAY.INTL": (_start, _days, weekend) => weekend === null,
  WRAPCOLS: isEmptyAt(2),
  WRAPROWS: isEmptyAt(2),
};
