// Dialogs, from <dialog> elements in the page.

import { tr } from "../core/i18n.js";

/** Show `dialog` and return its value, or "" if it was cancelled. */
function showModalDialog(dialog, focus) {
  return new Promise((resolve) => {
    dialog.returnValue = "";
    dialog.addEventListener("close", () => resolve(dialog.returnValue), { once: true });
    dialog.showModal();
    focus?.();
  });
}

function find(name) {
  return document.querySelector(`dialog[data-dialog="${name}"]`);
}

function showProblem(dialog, text) {
  const problem = dialog.querySelector("[data-dialog-problem]");
  problem.textContent = text;
  problem.hidden = !text;
}

function createButton(value, label, kind = "") {
  const made = document.createElement("button");
  made.type = "submit";
  made.value = value;
  made.textContent = label;
  made.className = kind;
  return made;
}

// Only one dialog is shown at a time.
let last = Promise.resolve();

function inTurn(question) {
  const answer = last.then(question);
  last = answer.catch(() => {});
  return answer;
}

/**
 * Show a button for each of `choices` ([value, label, class]). The last one has the focus. Return { value, forAll }, where
 * `value` is "" if the dialog was cancelled.
 */
export function choose({ title, text, choices, forAll = false }) {
  return inTurn(async () => {
    const dialog = find("ask");
    prepare(dialog, title, text);
    const check = dialog.querySelector("[data-for-all]");
    check.hidden = !forAll;
    check.querySelector("input").checked = false;
    const row = dialog.querySelector("[data-choices]");
    row.replaceChildren(...choices.map(([value, label, kind]) => createButton(value, label, kind)));
    const value = await showModalDialog(dialog, () => row.lastElementChild.focus());
    return { value, forAll: forAll && check.querySelector("input").checked };
  });
}

/**
 * Ask for a name and call `act(name)`. If that throws, the dialog shows the error and stays open. Return the result of `act`, or
 * null if the dialog was cancelled.
 */
export function askName({ title, label, value = "", problem = "", action, act }) {
  return inTurn(async () => {
    const dialog = find("ask");
    prepare(dialog, title, "");
    showProblem(dialog, problem);
    dialog.querySelector("[data-for-all]").hidden = true;
    const field = dialog.querySelector("[data-field]");
    const input = dialog.querySelector("[data-input]");
    field.hidden = false;
    dialog.querySelector("[data-label]").textContent = label;
    input.value = value;
    const row = dialog.querySelector("[data-choices]");
    const submit = createButton("go", action, "primary");
    const cancel = createButton("", tr("Cancel"), "quiet");
    cancel.type = "button";
    cancel.onclick = () => dialog.close();
    row.replaceChildren(cancel, submit);
    let result = null;
    const form = dialog.querySelector("form");
    form.onsubmit = async (event) => {
      event.preventDefault();
      if (submit.disabled) {
        return;
      }
      submit.disabled = true;
      try {
        result = await act(input.value);
        dialog.close();
      } catch (error) {
        showProblem(dialog, error.message);
        input.focus();
      } finally {
        submit.disabled = false;
      }
    };
    await showModalDialog(dialog, () => {
      input.focus();
      // Select the name without the extension.
      const dot = value.lastIndexOf(".");
      input.setSelectionRange(0, dot > 0 ? dot : value.length);
    });
    form.onsubmit = null;
    return result;
  });
}

function prepare(dialog, title, text) {
  dialog.querySelector("[data-title]").textContent = title;
  const paragraph = dialog.querySelector("[data-text]");
  paragraph.textContent = text;
  paragraph.hidden = !text;
  dialog.querySelector("[data-field]").hidden = true;
  showProblem(dialog, "");
}
