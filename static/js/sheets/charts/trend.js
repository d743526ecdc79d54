// Fits a trend line by least squares. As in Excel, curves are fitted as straight lines through logarithms.

/** @typedef {{at: (x: number) => number, slope: number, intercept: number, rSquared: number, kind: string}} Fit */

/** @type {Record<string, {logX?: boolean, logY?: boolean}>} */
const SCALES = { linear: {}, exp: { logY: true }, log: { logX: true }, power: { logX: true, logY: true } };
const ROUNDING_ERROR = 1e-13;

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((total, each) => total + each, 0);

/**
 * Return the fit of a kind, or null if there is none: for fewer than two x values, or for a logarithm of 0 or less.
 * @param {string} kind @param {number[][]} points each with x and y @returns {Fit | null}
 */
export function fitTrend(kind, points) {
  if (!SCALES[kind] || new Set(points.map(([x]) => x)).size < 2) {
    return null;
  }
  const { logX, logY } = SCALES[kind];
  const xs = points.map(([x]) => (logX ? Math.log(x) : x));
  const ys = points.map(([, y]) => (logY ? Math.log(y) : y));
  const [meanX, meanY] = [xs, ys].map((each) => sum(each) / each.length);
  const covariance = sum(xs.map((x, at) => (x - meanX) * (ys[at] - meanY)));
  const slope = covariance / sum(xs.map((x) => (x - meanX) ** 2));
  const difference = meanY - slope * meanX;
  const intercept = Math.abs(difference) < ROUNDING_ERROR * Math.abs(meanY) ? 0 : difference;
  const spread = sum(ys.map((y) => (y - meanY) ** 2));
  /** @param {number} x */
  function at(x) {
    const y = intercept + slope * (logX ? Math.log(x) : x);
    return logY ? Math.exp(y) : y;
  }
  return Number.isFinite(intercept) ? { kind, at, slope, intercept, rSquared: spread ? (slope * covariance) / spread : 1 } : null;
}

/** @param {Fit} fit @param {(value: number) => string} write */
export function equationOf({ kind, slope, intercept, rSquared }, write) {
  const short = (/** @type {number} */ value) => write(Number(value.toPrecision(6)));
  const added = `${intercept < 0 ? "−" : "+"} ${short(Math.abs(intercept))}`;
  const term = {
    linear: `${short(slope)}x ${added}`,
    log: `${short(slope)} ln(x) ${added}`,
    exp: `${short(Math.exp(intercept))} e^(${short(slope)}x)`,
    power: `${short(Math.exp(intercept))} x^${short(slope)}`,
  }[kind];
  return `y = ${term}; R² = ${write(Number(rSquared.toFixed(4)))}`;
}
