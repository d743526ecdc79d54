// Prints copies of the pages, each on paper of its own size.

import { updateLayout } from "./context.js";

const SCROLLER_CLASS = "docx-editor__scroll-container";
// What the library paints on a page for editing.
const EDITING_AIDS = ".docx-editor-one-surface__caret, .docx-content-control-chrome, .docx-hf--placeholder";

/** Lay out the pages that the library would add in the background. It has no method for that, but selecting everything needs them. @param {import("./context.js").Engine} engine */
function finishLayout(engine) {
  updateLayout(engine);
  const { selection } = engine.surface.state();
  engine.surface.selectAll();
  engine.surface.setSelection(selection);
  updateLayout(engine);
}

/** Return copies of all pages. The library paints only those near the screen, unless nothing scrolls. @param {import("./context.js").Context} context */
function copyPages({ engine, scroller }) {
  const { scrollLeft, scrollTop } = scroller;
  const repaint = () => {
    engine.surface.setShowParagraphMarks(true);
    engine.surface.setShowParagraphMarks(false);
  };
  finishLayout(engine);
  scroller.classList.remove(SCROLLER_CLASS);
  repaint();
  const pages = [...scroller.querySelectorAll(".docx-page")].map((page) => /** @type {HTMLElement} */ (page.cloneNode(true)));
  pages.forEach((page) => page.querySelectorAll(EDITING_AIDS).forEach((each) => each.remove()));
  scroller.classList.add(SCROLLER_CLASS);
  scroller.scrollTo(scrollLeft, scrollTop);
  repaint();
  return pages;
}

/** @param {import("./context.js").Context} context @returns {() => Promise<void>} prints */
export function connectPrinting(context) {
  const { engine, reflow, signal } = context;
  const printout = Object.assign(document.createElement("div"), { className: "document-printout word-printout docx-editor" });
  const papers = new CSSStyleSheet();

  function prepare() {
    const zoom = engine.getZoom();
    const rules = new Set();
    const sheets = reflow.onPaper(() => copyPages(context)).map((page) => {
      const [width, height] = [page.style.width, page.style.height].map((side) => Math.round(parseFloat(side) / zoom));
      const sheet = Object.assign(document.createElement("div"), { className: "docx-paginated-surface" });
      const name = `word-${width}-${height}`;
      rules.add(`@page ${name} { size: ${width}px ${height}px; margin: 0; }`);
      Object.assign(sheet.style, { page: name, width: `${width}px`, height: `${height - 1}px` });
      Object.assign(page.style, { left: "0", top: "0", scale: String(1 / zoom) });
      sheet.append(page);
      return sheet;
    });
    papers.replaceSync([...rules].join("\n"));
    printout.replaceChildren(...sheets);
    document.body.append(printout);
  }

  function clear() {
    printout.remove();
    printout.replaceChildren();
  }

  let isPrepared = false;
  document.adoptedStyleSheets.push(papers);
  addEventListener("beforeprint", () => {
    if (!isPrepared) {
      prepare();
    }
    isPrepared = false;
  }, { signal });
  addEventListener("afterprint", clear, { signal });
  signal.addEventListener("abort", () => {
    clear();
    document.adoptedStyleSheets = document.adoptedStyleSheets.filter((each) => each !== papers);
  });
  return async () => {
    prepare();
    await Promise.allSettled([...printout.querySelectorAll("img")].map((image) => image.decode()));
    isPrepared = true;
    print();
  };
}
