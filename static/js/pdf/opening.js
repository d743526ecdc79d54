// Opens a PDF file with PDF.js, for the viewer and for the editor.

import { tr } from "../core/i18n.js";
import { getDocument, GlobalWorkerOptions, PasswordResponses } from "../../vendor/pdfjs/pdf.min.mjs";

const VENDOR = new URL("../../vendor/pdfjs/", import.meta.url).href;
GlobalWorkerOptions.workerSrc = `${VENDOR}pdf.worker.min.mjs`;

/**
 * Begin to load a file, and return the task of PDF.js. If the file needs a password, `form` asks for it.
 * @param {{ url: string } | { data: ArrayBuffer }} source @param {HTMLFormElement} form
 */
export function openPdf(source, form) {
  const task = getDocument({ ...source, wasmUrl: `${VENDOR}wasm/`, standardFontDataUrl: `${VENDOR}fonts/`, disableAutoFetch: true });
  /** @param {(password: string) => void} answer @param {number} reason */
  task.onPassword = (answer, reason) => askForPassword(form, answer, reason === PasswordResponses.INCORRECT_PASSWORD);
  return task;
}

/**
 * Show the form, and call `answer` with the password. It stays in the browser.
 * @param {HTMLFormElement} form @param {(password: string) => void} answer @param {boolean} wasWrong
 */
function askForPassword(form, answer, wasWrong) {
  const field = /** @type {HTMLInputElement} */ (form.querySelector("input"));
  const problem = /** @type {HTMLElement} */ (form.querySelector("[role=alert]"));
  form.hidden = false;
  problem.textContent = wasWrong ? tr("Incorrect password.") : "";
  field.ariaInvalid = String(wasWrong);
  field.focus();
  field.select();
  form.onsubmit = (event) => {
    event.preventDefault();
    form.onsubmit = (again) => again.preventDefault();
    answer(field.value);
  };
}
