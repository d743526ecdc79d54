// `Definition` describes a spreadsheet function: its argument signature, its implementation, and whether it can spill (return an array).

/** @typedef {import("../parser.js").Node} Node */
/** @typedef {(this: import("../evaluation.js").Evaluation, ...values: any[]) => import("../matrix.js").Operand} Run */
/** @typedef {boolean | ((parts: Node[], maySpill: (node: Node) => boolean) => boolean)} Spills */

// The argument kinds that take a scalar. Given an array instead, the function is called for each element. Only `any` accepts an error
// value.
const SINGLE_KINDS = ["number", "integer", "text", "boolean", "value", "any"];
const MAX_ARGUMENTS = 255;

export class Definition {
  /**
   * How TRUE and FALSE are treated where a single number is expected.
   * @type {"numbers" | "uncertain" | "errors"}
   */
  truthValues = "numbers";
  /**
   * An optional test for converted arguments for which Excel's result is unknown, so that ours is marked uncertain.
   * @type {((...values: any[]) => boolean) | undefined}
   */
  isUnspecified;
  /** Whether an argument of which only the comma is there makes the result uncertain. */
  doubtsOmissions = false;
  /** Whether a workbook can override this function with a named LAMBDA. */
  canBeReplaced = false;

  /**
   * @param {string} signature the kinds of the arguments. Besides `SINGLE_KINDS`, there are `array` for a `Matrix`, `area` for a reference,
   *   `grid` for either, `lambda`, `operand` for anything, and `lazy` for the tree. One with "?" can be left out, and is `undefined` also
   *   if it is empty. One with "!" can be left out, but counts as an empty cell if only its comma is there. The kinds after "|" repeat.
   * @param {Run} run returns or throws an error value @param {Spills} spills whether it can return several values for single ones
   */
  constructor(signature, run, spills = false) {
    const [fixed, repeated = []] = signature.split("|").map((part) => part.split(" ").filter(Boolean));
    const words = [...fixed, ...repeated];
    this.run = run;
    this.spills = spills;
    this.fixed = fixed.length;
    this.group = repeated.length;
    this.kinds = words.map((each) => each.replace(/[?!]/, ""));
    this.areSingle = this.kinds.map((each) => SINGLE_KINDS.includes(each));
    this.haveDefaults = words.map((each) => each.endsWith("?"));
    this.required = fixed.filter((each) => !/[?!]/.test(each)).length;
  }

  /** @param {number} count of arguments */
  takes(count) {
    if (count <= this.fixed) {
      return count >= this.required;
    }
    return this.group > 0 && count <= MAX_ARGUMENTS && (this.haveDefaults.at(-1) || (count - this.fixed) % this.group === 0);
  }

  /** @param {number} index */
  #place(index) {
    return index < this.fixed ? index : this.fixed + ((index - this.fixed) % this.group);
  }

  /** @param {number} index */
  kindAt(index) {
    return this.kinds[this.#place(index)];
  }

  /** @param {number} index */
  takesSingleAt(index) {
    return this.areSingle[this.#place(index)];
  }

  /** @param {number} index */
  hasDefaultAt(index) {
    return this.haveDefaults[this.#place(index)];
  }

  /** @param {Node[]} parts @param {(node: Node) => boolean} maySpill */
  maySpill(parts, maySpill) {
    const isMapped = parts.some((each, index) => (this.takesSingleAt(index) || this.kindAt(index) === "lazy") && maySpill(each));
    return isMapped || (typeof this.spills === "boolean" ? this.spills : this.spills(parts, maySpill));
  }
}

/** @param {string} signature @param {Run} run @param {Spills} [spills] */
export const define = (signature, run, spills) => new Definition(signature, run, spills);

/** Define a function that returns an array. @param {string} signature @param {Run} run */
export const defineArray = (signature, run) => new Definition(signature, run, true);
