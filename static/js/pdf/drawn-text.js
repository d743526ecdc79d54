// Draws the texts of a filled-in PDF file with the browser's fonts, because the file's fonts lack letters such as Ł or 王.
//
// PDF.js uses such a drawing only if it cannot write the text, see scripts/installing/pdf_patches.py. The value stays text in any case.

import { AnnotationEditorType } from "../../vendor/pdfjs/pdf.min.mjs";

const PIXELS_PER_PT = 4;
const FONTS = "Helvetica, Arial, sans-serif"; // not translated
const PADDING_PT = 2;
const LINE_HEIGHT = 1.35;
// For a field whose font size is automatic.
const MAX_FONT_PT = 12;
// As in the list boxes that PDF.js writes.
const SELECTED_COLOR = [153, 193, 218];

/** @typedef {{ width: number, height: number, fontSize: number, isMultiline: boolean, alignment: number }} Box */

/** Return the bytes of a document of PDF.js with its changes. @param {any} file @returns {Promise<BlobPart>} */
export async function saveWithDrawings(file) {
  const storage = file.annotationStorage;
  const fields = await annotationsOf(file);
  const { map, ...rest } = storage.serializable;
  // In a form with NeedAppearances, the earlier values need drawings, too.
  const changes = new Map([...[...fields.keys()].map(/** @returns {[string, object]} */ (id) => [id, {}]), ...(map ?? [])]);
  const drawn = [...changes].map(/** @returns {[string, object]} */ ([id, change]) => [id, { ...change, drawing: drawingOf(change, fields.get(id)) }]);
  // `saveDocument` reads this property at once.
  Object.defineProperty(storage, "serializable", { value: { ...rest, map: new Map(drawn) }, configurable: true });
  const saving = file.saveDocument();
  delete storage.serializable;
  return saving;
}

/** Return the annotations of the pages that have form fields, by id. @param {any} file */
async function annotationsOf(file) {
  const fields = (await file.getFieldObjects()) ?? new Map();
  const indexes = new Set([...fields.values()].flat().map((field) => field.page).filter((index) => index >= 0));
  const pages = await Promise.all([...indexes].map(async (index) => (await file.getPage(index + 1)).getAnnotations()));
  return new Map(pages.flat().map((annotation) => [annotation.id, annotation]));
}

/** Return the PDF operators that draw a field's text or an added text, or undefined for anything else. @param {any} change @param {any} field */
function drawingOf(change, field) {
  const isAdded = change.annotationType === AnnotationEditorType.FREETEXT;
  const earlier = ["Tx", "Ch"].includes(field?.fieldType) ? String(field.fieldValue ?? "") : "";
  const isList = field?.fieldType === "Ch" && !field.combo;
  const value = change.value ?? (earlier || undefined);
  if (!isList && (typeof value !== "string" || !(isAdded || field))) {
    return undefined;
  }
  const { rect, rotation } = isAdded ? change : field;
  const [left, bottom, right, top] = rect;
  const [width, height] = rotation % 180 ? [top - bottom, right - left] : [right - left, top - bottom];
  if (isList) {
    return listDrawingOf(field, [change.value ?? field.fieldValue].flat(), width, height);
  }
  if (!isAdded) {
    const text = field.options?.find((/** @type {any} */ each) => each.exportValue === value)?.displayValue ?? value;
    const fontSize = field.defaultAppearanceData?.fontSize || Math.min(MAX_FONT_PT, height / LINE_HEIGHT);
    const image = imageOf(text, { width, height, fontSize, isMultiline: field.multiLine, alignment: field.textAlignment ?? 0 });
    return `/Tx BMC q ${frameOf(field, width, height)} 0 g ${width} 0 0 ${height} 0 0 cm ${image} Q EMC`;
  }
  // The appearance of an added text has the coordinates of its page.
  const turn = { 0: `1 0 0 1 ${left} ${bottom}`, 90: `0 1 -1 0 ${right} ${bottom}`, 180: `-1 0 0 -1 ${right} ${top}`, 270: `0 -1 1 0 ${left} ${top}` };
  const image = imageOf(value, { width, height, fontSize: change.fontSize, isMultiline: false, alignment: 0 });
  return `q ${turn[/** @type {0} */ (rotation)]} cm ${colorOf(change.color)} rg ${width} 0 0 ${height} 0 0 cm ${image} Q`;
}

/**
 * Return the operators that draw the options of a list box that fit, beginning so that the first selected one is among them.
 * @param {any} field @param {string[]} selected @param {number} width @param {number} height
 */
function listDrawingOf(field, selected, width, height) {
  /** @type {{ exportValue: string, displayValue: string }[]} */
  const options = field.options;
  const fontSize = field.defaultAppearanceData?.fontSize || MAX_FONT_PT;
  const rowHeight = Math.min(height, fontSize * LINE_HEIGHT);
  const count = Math.floor(height / rowHeight);
  const firstSelected = options.findIndex((each) => selected.includes(each.exportValue));
  const top = Math.max(0, Math.min(firstSelected, options.length - count));
  const rows = options.slice(top, top + count).map(({ exportValue, displayValue }, index) => {
    const image = imageOf(displayValue ?? "", { width, height: rowHeight, fontSize, isMultiline: false, alignment: 0 });
    const background = selected.includes(exportValue) ? `${colorOf(SELECTED_COLOR)} rg 0 0 1 1 re f` : "";
    return `q ${width} 0 0 ${rowHeight} 0 ${height - (index + 1) * rowHeight} cm ${background} 0 g ${image} Q`;
  });
  return `/Tx BMC q ${frameOf(field, width, height)} ${rows.join(" ")} Q EMC`;
}

/** @param {Iterable<number>} color */
const colorOf = (color) => [...color].map((part) => (part / 255).toFixed(3)).join(" ");

/** Return the operators for a field's background and border. @param {any} field @param {number} width @param {number} height */
function frameOf({ backgroundColor, borderColor, borderStyle }, width, height) {
  const background = backgroundColor ? `${colorOf(backgroundColor)} rg 0 0 ${width} ${height} re f` : "";
  const border = borderColor && borderStyle.width ? `${borderStyle.width} w ${colorOf(borderColor)} RG 0 0 ${width} ${height} re S` : "";
  return `${background} ${border}`;
}

/** Return a text as an inline image mask (ISO 32000-1, 8.9.7). @param {string} text @param {Box} box */
function imageOf(text, { width, height, fontSize, isMultiline, alignment }) {
  // Rows are whole bytes.
  const canvas = new OffscreenCanvas(8 * Math.ceil((width * PIXELS_PER_PT) / 8), Math.ceil(height * PIXELS_PER_PT));
  const context = /** @type {OffscreenCanvasRenderingContext2D} */ (canvas.getContext("2d"));
  context.scale(canvas.width / width, canvas.height / height);
  context.font = `${fontSize}px ${FONTS}`;
  context.textBaseline = "middle";
  context.textAlign = /** @type {const} */ (["left", "center", "right"])[alignment];
  const room = width - 2 * PADDING_PT;
  const paragraphs = text.split(/\r\n?|\n/);
  const lines = isMultiline ? paragraphs.flatMap((each) => wrap(each, (line) => context.measureText(line).width <= room)) : paragraphs;
  const lineHeight = isMultiline ? Math.min(fontSize * LINE_HEIGHT, height / lines.length) : height / lines.length;
  context.font = `${Math.min(fontSize, lineHeight)}px ${FONTS}`;
  for (const [index, line] of lines.entries()) {
    context.fillText(line, PADDING_PT + (room * alignment) / 2, (index + 0.5) * lineHeight, room);
  }
  const { data } = context.getImageData(0, 0, canvas.width, canvas.height);
  const bits = new Uint8Array(data.length / 32);
  for (let pixel = 0; 4 * pixel < data.length; pixel += 1) {
    const isInk = data[4 * pixel + 3] > 127;
    bits[pixel >> 3] |= Number(isInk) << (7 - (pixel % 8));
  }
  const digits = Array.from(bits, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return `BI /W ${canvas.width} /H ${canvas.height} /IM true /D [1 0] /F /AHx ID ${digits}> EI`;
}

/** Break a paragraph into lines between words. @param {string} paragraph @param {(line: string) => boolean} fits */
function wrap(paragraph, fits) {
  const lines = [""];
  for (const { segment, isWordLike } of new Intl.Segmenter(undefined, { granularity: "word" }).segment(paragraph)) {
    const last = lines.length - 1;
    if (isWordLike && lines[last] && !fits(lines[last] + segment)) {
      lines.push(segment);
    } else {
      lines[last] += segment;
    }
  }
  return lines;
}
