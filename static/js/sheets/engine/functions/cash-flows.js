// Financial spreadsheet functions for series of payments, such as IRR, XNPV, RATE and CUMIPMT.

import { tick } from "../budget.js";
import { LAST_DAY } from "../days.js";
import { solveForRate } from "../math/roots.js";
import { attempt } from "../matrix.js";
import { NUM, VALUE, demand, fail, toNumber } from "../values.js";
import { maximum, minimum, numbersIn, sum } from "./aggregates.js";
import { define } from "./definitions.js";
import { sizeOf, valuesInStep } from "./pairs.js";

/** @typedef {import("../evaluation.js").Evaluation} Evaluation */
/** @typedef {import("../matrix.js").Matrix} Matrix */

// Beyond this logarithm, more growth would not change the sign of a balance, but could overflow.
const MAX_GROWTH = 300;

/** @param {number[]} flows @param {number[]} times @param {number} rate */
function presentValue(flows, times, rate) {
  tick(flows.length);
  return flows.reduce((total, each, index) => total + (each && each / (1 + rate) ** times[index]), 0);
}

// Nearer to a total loss, Excel finds no rate.
const LOWEST_CERTAIN_RATE = -0.999_999;

/** @param {number[]} flows @param {number[]} times @param {number} guess */
function internalRate(flows, times, guess) {
  demand(minimum(flows) < 0 && maximum(flows) > 0 && guess > -1);
  return solveForRate((rate) => presentValue(flows, times, rate), guess);
}

/** @param {Evaluation} context @param {import("../values.js").Scalar[]} values */
const numbersOf = (context, values) => values.map((each) => (typeof each === "boolean" ? fail(VALUE) : toNumber(each, context.isFrom1904)));

/**
 * Return the payments of XIRR or XNPV, and their times in years since the first.
 * @param {Evaluation} context @param {Matrix} amounts @param {Matrix} dates
 */
function datedFlows(context, amounts, dates) {
  demand(sizeOf(amounts) === sizeOf(dates));
  const [flows, serials] = valuesInStep(amounts, dates);
  const days = numbersOf(context, serials).map(Math.floor);
  const isEmpty = (/** @type {number} */ index) => flows[index] === null && serials[index] === null;
  demand(days[0] >= 0 && days.every((each, index) => isEmpty(index) || (each >= days[0] && each <= LAST_DAY)));
  return { flows, years: days.map((each) => (each - days[0]) / 365) };
}

/** @param {(principal: number, payments: number) => number} choose */
const cumulative = (choose) => define("number number number number number number", (rate, periods, loan, from, to, timing) => {
  demand(rate > 0 && loan > 0 && from >= 1 && from <= to && to <= periods && (timing === 0 || timing === 1));
  const [first, last] = [Math.ceil(from), Math.floor(to)];
  const growth = Math.log1p(rate);
  const payment = (loan * rate) / Math.expm1(-periods * growth) / (1 + rate * timing);
  // A payment at the very start has no interest. In the others, the principal is a geometric series.
  const advances = timing && first === 1 ? 1 : 0;
  const shares = (Math.exp((last - periods) * growth) * -Math.expm1((first + advances - 1 - last) * growth)) / rate;
  return choose(payment * (advances + shares), payment * (last - first + 1));
});

export const CASH_FLOWS = {
  IRR: define("operand number?", function (operand, guess = 0.1) {
    const flows = attempt(() => numbersIn(this, [operand]));
    return Array.isArray(flows) && guess > -1 ? internalRate(flows, flows.map((_, index) => index), guess) : VALUE;
  }),
  XIRR: define("array array number?", function (amounts, dates, guess = 0.1) {
    const { flows, years } = datedFlows(this, amounts, dates);
    const rate = internalRate(numbersOf(this, flows), years, guess);
    this.formula.isUncertain ||= typeof rate === "number" && rate < LOWEST_CERTAIN_RATE;
    return rate;
  }),
  XNPV: define("number array array", function (rate, amounts, dates) {
    const { flows, years } = datedFlows(this, amounts, dates);
    demand(rate >= 0);
    return presentValue(flows.map((each) => (typeof each === "number" ? each : fail(NUM))), years, rate);
  }),
  FVSCHEDULE: define("number array", function (principal, rates) {
    return numbersOf(this, valuesInStep(rates)[0]).reduce((value, rate) => value * (1 + rate), principal);
  }),
  SERIESSUM: define("number number number array", function (x, first, step, factors) {
    demand(x !== 0 || first !== 0);
    return sum(numbersOf(this, valuesInStep(factors)[0]).map((each, index) => each * x ** (first + index * step)));
  }),
  SYD: define("number number number number", (cost, salvage, life, period) => {
    demand(period > 0 && period <= life);
    return ((cost - salvage) * (life - period + 1) * 2) / (life * (life + 1));
  }),
  RRI: define("number number number", (periods, present, future) => {
    demand(periods > 0);
    return present === future ? 0 : (future / present) ** (1 / periods) - 1;
  }),
  CUMPRINC: cumulative((principal) => principal),
  CUMIPMT: cumulative((principal, payments) => payments - principal),
  RATE: define("number number number number? number? number?", (periods, payment, present, future = 0, timing = 0, guess = 0.1) => {
    demand(periods > 0 && Math.min(payment, present, future) < 0 && Math.max(payment, present, future) > 0);
    const balanceAt = (/** @type {number} */ rate) => {
      const growth = Math.min(periods * Math.log1p(rate), MAX_GROWTH);
      const annuity = rate ? Math.expm1(growth) / rate : periods;
      return present * Math.exp(growth) + payment * annuity * (timing ? 1 + rate : 1) + future;
    };
    return guess > -1 ? solveForRate(balanceAt, guess) : VALUE;
  }),
};
