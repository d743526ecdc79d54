// Shows formatted numbers in the grid with the corrections that TEXT and the file viewer have.

import { formatDate, formatNumber } from "../engine/number-formats.js";
import { core, library, override } from "./library.js";

/** @param {import("./view.js").View} view */
export function correctNumberFormats(view) {
  const formats = view.get(library("sheets-numfmt").SheetsNumfmtCellContentController);
  override(formats, "_formatCell", (formatCell, cell, location) => {
    const number = cell?.v; // Univer can overwrite it.
    const shown = formatCell(cell, location);
    if (typeof number !== "number" || typeof shown.v !== "string") {
      return shown;
    }
    const { pattern } = formats._getNumfmtValue(cell, location);
    if (!core.numfmt.isValidFormat(pattern)) {
      return shown;
    }
    const options = { locale: formats.getLocale(location.workbook), dateSystem: location.workbook.getDateSystem() };
    const format = core.numfmt.isDateFormat(pattern) ? formatDate : formatNumber;
    return { ...shown, v: format(core.numfmt, pattern, number, options) };
  });
}
