// The dialog for the size, orientation and margins of the paper.

import { tr } from "../../core/i18n.js";
import { connectDialog, partOf } from "./context.js";
import { reasonText } from "./texts.js";

const TWIPS_PER_CM = 1440 / 2.54;
/** @type {Record<string, [number, number]>} The short and the long side, in twentieths of a point. */
const PAPERS = { a3: [16838, 23811], a4: [11906, 16838], a5: [8391, 11906], letter: [12240, 15840], legal: [12240, 20160] };
// Programs round the sizes differently.
const TOLERANCE_TWIPS = 30;
const MIN_TEXT_TWIPS = 2 * TWIPS_PER_CM;
const SIDES = /** @type {const} */ (["top", "bottom", "left", "right"]);

/** @param {{ pageWidthTwips: number, pageHeightTwips: number }} page */
const sidesOf = (page) => [page.pageWidthTwips, page.pageHeightTwips].sort((a, b) => a - b);

/** Return the name of a paper, or "" for another size. @param {number[]} sides */
const paperOf = (sides) => Object.keys(PAPERS).find((name) => PAPERS[name].every((side, index) => Math.abs(side - sides[index]) <= TOLERANCE_TWIPS)) ?? "";

/** @param {import("./context.js").Context} context @param {() => void} onChange @returns {() => void} opens the dialog */
export function connectPageSetup(context, onChange) {
  const { engine, reflow, tools } = context;
  const dialog = partOf(tools, "[data-page-dialog]");
  const fields = partOf(dialog, "form").elements;
  const problem = partOf(dialog, ".problem");

  /** @param {string} text */
  function refuse(text) {
    problem.textContent = text;
    problem.hidden = false;
    return false;
  }

  // Only changed fields are written. So other sections keep what they have, and no margin is rounded.
  // Each section turns a new paper as it had turned the old one, see scripts/installing/word_patches.py.
  connectDialog(context, dialog, () => {
    const page = reflow.pageSetup();
    const orientation = fields.orientation.value;
    const [short, long] = PAPERS[fields.paper.value] ?? sidesOf(page);
    const [pageWidth, pageHeight] = orientation === "landscape" ? [long, short] : [short, long];
    /** @type {Record<string, unknown>} */
    const changes = {
      ...(fields.paper.value !== paperOf(sidesOf(page)) && { pageWidth, pageHeight }),
      ...(orientation !== page.orientation && { orientation }),
    };
    const margins = { ...page.marginsTwips };
    for (const side of SIDES.filter((each) => fields[each].value !== fields[each].defaultValue)) {
      margins[side] = Math.round(fields[side].valueAsNumber * TWIPS_PER_CM);
      changes[`margin${side[0].toUpperCase()}${side.slice(1)}`] = margins[side];
    }
    if (!Object.keys(changes).length) {
      return true;
    }
    if (Math.min(pageWidth - margins.left - margins.right, pageHeight - margins.top - margins.bottom) < MIN_TEXT_TWIPS) {
      return refuse(tr("These margins leave no room for the text."));
    }
    const result = reflow.onPaper(() => engine.exec({ type: "setPageSetup", ...changes, scope: fields.scope.value }));
    onChange();
    return result.ok || refuse(reasonText(result.reason));
  });

  return () => {
    const page = reflow.pageSetup();
    for (const side of SIDES) {
      fields[side].defaultValue = Number(Math.abs(page.marginsTwips[side] / TWIPS_PER_CM).toFixed(2));
    }
    fields.paper.form.reset();
    fields.paper.value = paperOf(sidesOf(page));
    partOf(fields.paper, "[value='']").hidden = Boolean(fields.paper.value);
    fields.orientation.value = page.orientation;
    fields.scope.closest("label").hidden = reflow.sections().length < 2;
    problem.hidden = true;
    dialog.showModal();
  };
}
