// Prints a copy of the whole document, because the editor only has elements for the lines in view.

import { Decoration, RangeSet } from "../../../vendor/editor/libraries.mjs";
import { isFormatted } from "./context.js";
import { decorateLine } from "./decorations.js";
import { linesIn } from "./syntax.js";

const MAX_LOADING_MS = 10_000;

let printout = null;

function createElement(tagName, { style, ...attributes }) {
  const element = document.createElement(tagName);
  Object.entries(attributes).forEach(([name, value]) => element.setAttribute(name, value));
  element.style.cssText = style ?? "";
  return element;
}

const createMark = ({ spec }) => createElement(spec.tagName ?? "span", { ...spec.attributes, class: spec.class ?? "" });

function fill(element, view, decorations, { from, to }) {
  const append = (marks, content) => marks.reduce((parent, mark) => parent.appendChild(createMark(mark)), element).append(content);
  RangeSet.spans([decorations], from, to, {
    span: (start, end, marks) => append(marks, view.state.sliceDoc(start, end)),
    point: (start, end, { spec }, marks) => spec.widget && start < end && append(marks, spec.widget.toDOM(view)),
  });
  return element;
}

function createLine(view, line) {
  if (!view.state.facet(isFormatted)) {
    return Object.assign(document.createElement("div"), { dir: "auto", className: "md-plain", textContent: line.text });
  }
  const { attributes, cells, text } = decorateLine(view.state, line, false);
  const [element, decorations] = [createElement("div", attributes), Decoration.set(text, true)];
  element.append(...cells.map((cell) => fill(createMark(cell.value), view, decorations, cell)));
  return cells.length ? element : fill(element, view, decorations, line);
}

function createPrintout(view) {
  const element = createElement("div", { class: "document-printout" });
  for (const line of linesIn(view.state, { from: 0, to: view.state.doc.length })) {
    element.appendChild(createLine(view, line)).classList.add("cm-line");
  }
  return document.body.appendChild(element);
}

/** Open the browser's dialog when the pictures have loaded. */
export async function printDocument(view) {
  printout?.remove();
  printout = createPrintout(view);
  const loaded = Promise.allSettled([...printout.querySelectorAll("img")].map((image) => image.decode()));
  await Promise.race([loaded, new Promise((resolve) => setTimeout(resolve, MAX_LOADING_MS))]);
  print();
}

/** Let the browser's own menu print the whole document, too. */
export function connectPrinting(view) {
  addEventListener("beforeprint", () => (printout ??= createPrintout(view)));
  addEventListener("afterprint", () => {
    printout?.remove();
    printout = null;
  });
}
