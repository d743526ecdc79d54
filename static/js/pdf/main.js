// The page on which a PDF file is filled in and signed (web/files/templates/pdf.html), with the editors of PDF.js.

import { request } from "../core/http.js";
import { shortcutKey, tr } from "../core/i18n.js";
import { AnnotationEditorParamsType, AnnotationEditorType } from "../../vendor/pdfjs/pdf.min.mjs";
import { EventBus, LinkTarget, PDFLinkService, PDFViewer } from "../../vendor/pdfjs/pdf_viewer.mjs";
import { openPdf } from "./opening.js";
import { PdfSaver } from "./saving.js";
import { SignatureDialog } from "./signatures.js";

/** @type {Record<string, number>} */
const MODES = { fill: AnnotationEditorType.NONE, text: AnnotationEditorType.FREETEXT, sign: AnnotationEditorType.SIGNATURE };

const root = /** @type {HTMLElement} */ (document.querySelector("[data-pdf-editor]"));
/** @param {string} selector @returns {any} */
const find = (selector) => root.querySelector(selector);
/** @param {string} name @returns {HTMLButtonElement} */
const button = (name) => find(`[data-do=${name}]`);

const eventBus = new EventBus();
const linkService = new PDFLinkService({ eventBus, externalLinkTarget: LinkTarget.BLANK });
const signatureManager = new SignatureDialog(find("dialog"));
const viewer = new PDFViewer({ container: find("[data-pages]"), eventBus, linkService, signatureManager, annotationEditorMode: MODES.fill });
linkService.setViewer(viewer);

/** @type {PdfSaver} */
let saver;
/** The object of PDF.js that manages the texts and signatures. @type {any} */
let editors;
let isSaving = false;
let hasFields = false;

/** @param {string} text */
function showProblem(text) {
  find("[data-problem]").hidden = !text;
  find("[data-problem] span").textContent = text;
  button("download").hidden = !saver;
}

/** Return whether something is not saved, including a text that is still being typed. */
function hasChanges() {
  return Boolean(signatureManager.isAsking || saver?.hasChanges || find(".freeTextEditor [contenteditable=true]")?.textContent);
}

function showState() {
  const resting = hasChanges() ? tr("Unsaved changes") : tr("Saved");
  find("[data-state]").textContent = isSaving ? tr("Saving…") : resting;
}

async function save() {
  if (isSaving || signatureManager.isAsking) {
    return;
  }
  editors?.commitOrRemove();
  isSaving = true;
  showState();
  try {
    await saver.save();
    showProblem("");
  } catch (error) {
    showProblem(tr("Your changes were not saved. {reason}", { reason: /** @type {Error} */ (error).message }));
  }
  isSaving = false;
  showState();
}

async function download() {
  editors?.commitOrRemove();
  const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(await saver.content()), download: root.dataset.name });
  link.click();
}

/** Show the tool of this mode as chosen, with its hint. @param {number} mode */
function showMode(mode) {
  for (const [name, each] of Object.entries(MODES)) {
    button(name).ariaPressed = String(each === mode);
  }
  const hint = {
    [MODES.fill]: hasFields ? "" : tr("This file has no form fields. Choose “Add text” to write on it."),
    [MODES.text]: tr("Click where the text should go."),
    [MODES.sign]: tr("Drag the signature to its place."),
  }[mode];
  Object.assign(find("[data-hint]"), { textContent: hint, hidden: !hint });
}

/** @param {number} mode */
async function switchTo(mode) {
  if (viewer.annotationEditorMode !== mode) {
    const switched = new Promise((resolve) => { eventBus.on("annotationeditormodechanged", resolve, { once: true }); });
    viewer.annotationEditorMode = { mode };
    await switched;
  }
}

/** Add an empty text or signature in the middle of the page. */
const createEditor = () => eventBus.dispatch("switchannotationeditorparams", { type: AnnotationEditorParamsType.CREATE });

function fitPages() {
  viewer.currentScaleValue = "auto";
  if (button("zoom").ariaPressed === "true") {
    viewer.currentScale *= 2;
  }
}

/** @type {Record<string, (event: MouseEvent) => unknown>} */
const ACTIONS = {
  save,
  download,
  fill: () => switchTo(MODES.fill),
  async text({ detail: clickCount }) {
    await switchTo(MODES.text);
    // With a keyboard, nobody can point at a place.
    if (!clickCount) {
      createEditor();
    }
  },
  async sign() {
    await switchTo(MODES.sign);
    createEditor();
  },
  zoom() {
    button("zoom").ariaPressed = String(button("zoom").ariaPressed !== "true");
    fitPages();
  },
};

async function open() {
  const response = await request(root.dataset.content);
  const form = find("[data-pdf-password]");
  const file = await openPdf({ data: await response.arrayBuffer() }, form).promise;
  form.remove();
  hasFields = Boolean(await file.getFieldObjects());
  saver = new PdfSaver(file, root.dataset.save ?? "", response.headers.get("etag").split('"')[1]);
  viewer.setDocument(file);
  linkService.setDocument(file);
}

eventBus.on("annotationeditoruimanager", (/** @type {any} */ event) => { editors = event.uiManager; });
eventBus.on("annotationeditormodechanged", (/** @type {any} */ event) => showMode(event.mode));
// A double click on a text or signature asks for its tool.
eventBus.on("switchannotationeditormode", (/** @type {any} */ event) => { viewer.annotationEditorMode = event; });
eventBus.on("showannotationeditorui", (/** @type {any} */ event) => switchTo(event.mode));
eventBus.on("pagesinit", () => {
  new ResizeObserver(fitPages).observe(root);
  find("fieldset").disabled = false;
  button("save").disabled = false;
  showMode(MODES.fill);
  showState();
  // PDF.js reports only the first change, so look after everything that the user does.
  for (const type of ["input", "keyup", "pointerup", "focusin"]) {
    root.addEventListener(type, () => setTimeout(showState), { capture: true });
  }
});

for (const [name, action] of Object.entries(ACTIONS)) {
  button(name).addEventListener("click", action);
}
addEventListener("keydown", (event) => {
  if ((event.ctrlKey || event.metaKey) && shortcutKey(event) === "s") {
    event.preventDefault();
    button("save").click();
  }
}, { capture: true });
addEventListener("beforeunload", (event) => hasChanges() && event.preventDefault());

open().catch((error) => {
  find("[data-state]").textContent = "";
  showProblem(error.status === undefined ? tr("Your browser cannot show this file.") : error.message);
});
