// What the parts of the editor share.

/**
 * @typedef {any} Engine The library's `DocxEditorInstance`, which its package documents in dist/*.d.ts.
 *
 * @typedef {object} Reflow see reflow.js
 * @property {(widthTwips: number) => void} setWidth
 * @property {<T>(action: () => T) => T} onPaper
 * @property {() => any} pageSetup
 * @property {() => unknown[]} sections
 *
 * @typedef {object} Context
 * @property {Engine} engine
 * @property {HTMLElement} scroller contains the pages
 * @property {HTMLElement} tools contains the find bar and the dialogs
 * @property {Reflow} reflow
 * @property {AbortSignal} signal is aborted when the editor is destroyed
 */

/** @param {Engine} engine */
export const isEditable = (engine) => engine.getEditingMode() !== "viewing";

/** Lay out what has changed. A long file that has just opened still lacks its later pages. This scrolls to the top. @param {Engine} engine */
export function updateLayout(engine) {
  engine.scrollToPage(1);
  engine.relayout({ sync: true });
}

/** Return an element of our template. @param {ParentNode} parent @param {string} selector @returns {any} */
export const partOf = (parent, selector) => parent.querySelector(selector);

/**
 * Call `update` now, and soon after the text or the selection has changed.
 * @param {Context} context @param {() => void} update @param {number} delayMs keeps a slow `update` from delaying each keystroke
 */
export function followEditor({ engine, signal }, update, delayMs = 0) {
  let timer = 0;
  const schedule = () => {
    timer ||= setTimeout(() => {
      timer = 0;
      update();
    }, delayMs);
  };
  engine.on("change", schedule);
  engine.on("selectionChange", schedule);
  signal.addEventListener("abort", () => clearTimeout(timer));
  update();
}

/**
 * Call `prepare` with the library's session, which holds the document, and with each one that replaces it before the user can edit.
 * @param {Engine} engine @param {(session: any) => void} prepare
 */
export function followSessions(engine, prepare) {
  const prepared = new WeakSet();
  function check() {
    const session = engine.surface?.session;
    if (session && !prepared.has(session)) {
      prepared.add(session);
      prepare(session);
    }
  }
  engine.on("change", check);
  engine.on("selectionChange", check);
  check();
}

/** Let Undo revert several edits at once, and put the cursor back. The library groups only some commands. @param {Engine} engine @param {() => void} edit */
export function asOneStep({ surface }, edit) {
  surface.flushPendingInput();
  const { session } = surface;
  const { applyTreeOps } = session;
  const { paragraphId, offset } = surface.state().selection.head;
  const cursor = { paragraphId, start: offset, end: offset };
  const historyToken = Symbol("step");
  session.applyTreeOps = (/** @type {any[]} */ ...[ops, , after, scope, options]) => applyTreeOps(ops, cursor, after, scope, { ...options, historyToken });
  try {
    edit();
  } finally {
    session.applyTreeOps = applyTreeOps;
  }
}

/**
 * Connect a dialog with a form. Its button "cancel" closes it, and then the text has the focus again.
 * @param {Context} context @param {HTMLDialogElement} dialog @param {() => boolean} apply returns whether the dialog can close
 * @returns {() => void} closes the dialog
 */
export function connectDialog({ engine, signal }, dialog, apply) {
  // The event "close" comes too late for the next keystroke.
  const close = () => {
    dialog.close();
    engine.focus();
  };
  dialog.addEventListener("submit", (event) => {
    event.preventDefault();
    if (apply()) {
      close();
    }
  }, { signal });
  dialog.addEventListener("cancel", (event) => {
    event.preventDefault();
    close();
  }, { signal });
  partOf(dialog, "[name=cancel]").addEventListener("click", close, { signal });
  return close;
}
