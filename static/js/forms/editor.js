// The form designer, in which an author adds, moves and removes questions and options, and saves them without a reload.

import { activateCopyButtons } from "../core/copy.js";
import { Drafts } from "../core/drafts.js";
import { request } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { newId } from "../core/ids.js";
import { afterActions, showNotice } from "../core/notice.js";
import { entriesOf, fieldsIn, fill, find } from "./entries.js";

/** @typedef {import("./entries.js").Entries} Entries */

const form = /** @type {HTMLFormElement} */ (document.getElementById("form-editor"));
const questions = find("#questions");
const base = find("[name='base']", form);
const problem = find("#problem");
/** @type {Drafts<{base: string, entries: Entries}>} */
const drafts = new Drafts(`form-editor:${form.getAttribute("action")}`, { isPerTab: true });
const shortId = () => newId().slice(0, 8);
const state = () => JSON.stringify(entriesOf(form));
let savedState = "";
let savedBase = base.value;

/** @param {Element} root */
const removeSpareFields = (root) => root.querySelectorAll(".unscripted").forEach((each) => each.remove());

/**
 * Return a copy of a template, with `key` appended to the names of its fields.
 * @param {string} id @param {string} key
 */
function fromTemplate(id, key) {
  const { content } = /** @type {HTMLTemplateElement} */ (document.getElementById(id));
  const copy = document.importNode(find("div", content), true);
  removeSpareFields(copy);
  fieldsIn(copy).forEach((field) => (field.name += key));
  return copy;
}

function newQuestion(id = shortId()) {
  const question = fromTemplate("new-question", id);
  question.dataset.id = id;
  return question;
}

/** Add an option at the end of a question. @param {HTMLElement} question */
function addOption(question, id = shortId()) {
  const option = fromTemplate("new-option", `${question.dataset.id}-${id}`);
  find("[data-action='add-option']", question).before(option);
  return option;
}

/**
 * Build question elements from saved form entries, and fill in their values.
 * @param {Entries} entries
 */
function questionsFor(entries) {
  const made = [];
  for (const [kind, questionId, optionId] of entries.map(([name]) => name.split("-"))) {
    if (kind === "title" && questionId) {
      made.push(newQuestion(questionId));
    } else if (kind === "label") {
      addOption(made[made.length - 1], optionId);
    }
  }
  made.forEach((each) => fill(each, entries));
  return made;
}

/** @param {Entries} entries @param {string} theirBase */
function show(entries, theirBase) {
  base.value = theirBase;
  fill(form, entries);
  questions.replaceChildren(...questionsFor(entries));
  noteChange();
}

function noteChange() {
  const isChanged = state() !== savedState;
  find("#save-state").textContent = isChanged ? tr("Not saved yet") : "";
  find("[data-action='discard']").hidden = !isChanged;
  if (isChanged) {
    drafts.save("", { base: base.value, entries: entriesOf(form) });
  } else {
    drafts.remove();
  }
}

/** @param {Element} part */
const focus = (part) => find("input", part).focus();
/** @param {Element} element */
const questionOf = (element) => /** @type {HTMLElement} */ (element.closest(".question"));

/** Remove a question or an option, with “Undo”. @param {Element} part */
function remove(part) {
  const mark = new Comment();
  const isQuestion = part.matches(".question");
  const next = part.nextElementSibling ?? find("[data-action='add-question']");
  part.replaceWith(mark);
  (find("input", next) ?? next).focus();
  showNotice(isQuestion ? tr("Question removed.") : tr("Option removed."), () => {
    mark.replaceWith(part);
    focus(part);
    noteChange();
  });
}

// The neighbour moves, so that the button keeps the focus.
/** @type {Record<string, (question: HTMLElement, button: Element) => void>} */
const ACTIONS = {
  up: (question) => question.after(question.previousElementSibling ?? ""),
  down: (question) => question.before(question.nextElementSibling ?? ""),
  "add-question": () => focus(questions.appendChild(newQuestion())),
  "add-option": (question) => focus(addOption(question)),
  remove: (question, button) => remove(button.closest(".option-row") ?? question),
  copy(question) {
    const id = shortId();
    const [copy] = questionsFor(entriesOf(question).map(([name, value]) => [name.replace(/-\w+/, `-${id}`), value]));
    question.after(copy);
    focus(copy);
  },
  discard() {
    const entries = entriesOf(form);
    const discardedBase = base.value;
    show(JSON.parse(savedState), savedBase);
    showNotice(tr("Changes discarded."), () => show(entries, discardedBase));
  },
};

/**
 * Insert options with these labels after `option`, and focus the last one.
 * @param {Element} option @param {string[]} labels
 */
function insertOptions(option, labels) {
  const added = labels.map(() => addOption(questionOf(option)));
  added.forEach((each, index) => (find("input", each).value = labels[index]));
  option.after(...added);
  focus(added[added.length - 1]);
  noteChange();
}

/**
 * Update the saved state after a save. If the server merged in other changes, show them, unless the user has typed since.
 * @param {Document} page @param {Entries} sent
 */
function adoptSaved(page, sent) {
  const saved = find("[name='base']", page);
  savedState = JSON.stringify(sent);
  savedBase = base.value = saved?.dataset.sent ?? "";
  if (saved && saved.value !== savedBase && state() === savedState) {
    removeSpareFields(page.body);
    show(entriesOf(find("#form-editor", page)), saved.value);
    savedState = state();
    savedBase = saved.value;
  }
}

/** Save the form and update the page header. @param {Entries} entries */
async function save(entries) {
  // A switch that is off has no entry, and a missing setting would keep its value.
  const blanks = fieldsIn(form).filter(({ type }) => type === "checkbox").map(({ name }) => [name, ""]);
  const body = new URLSearchParams([["base", base.value], ...blanks, ...entries]);
  const response = await request(form.action, { method: "POST", isRepeatable: true, body });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  document.title = page.title;
  find("#form-head").replaceWith(find("#form-head", page));
  activateCopyButtons(find("#form-head"));
  adoptSaved(page, entries);
  noteChange();
  showNotice(tr("Saved."));
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const entries = entriesOf(form);
  problem.hidden = true;
  try {
    await afterActions(() => save(entries));
  } catch (error) {
    problem.textContent = /** @type {Error} */ (error).message;
    problem.hidden = false;
  }
});

form.addEventListener("click", ({ target }) => {
  const button = /** @type {Element} */ (target).closest("[data-action]");
  if (button) {
    ACTIONS[button.getAttribute("data-action") ?? ""](questionOf(button), button);
    document.activeElement?.scrollIntoView({ block: "nearest" });
    noteChange();
  }
});

form.addEventListener("input", ({ target }) => {
  if (target instanceof HTMLSelectElement && !find(".option-row", questionOf(target))) {
    addOption(questionOf(target));
  }
  noteChange();
});

form.addEventListener("keydown", (event) => {
  const field = event.target;
  if (event.key === "Enter" && !event.isComposing && field instanceof HTMLInputElement && questionOf(field)) {
    event.preventDefault();
    const option = field.closest(".option-row");
    if (option) {
      insertOptions(option, [""]);
    }
  }
});

form.addEventListener("paste", (event) => {
  const field = /** @type {HTMLInputElement} */ (event.target);
  const [first, ...others] = (event.clipboardData?.getData("text/plain") ?? "").split(/[\r\n]+/).filter((line) => line.trim());
  if (field.matches("[name^='label-']") && field.parentElement && others.length) {
    event.preventDefault();
    field.setRangeText(first);
    insertOptions(field.parentElement, others);
  }
});

addEventListener("beforeunload", (event) => {
  if (state() !== savedState) {
    event.preventDefault();
  }
});

removeSpareFields(form);
if (!questions.children.length) {
  questions.append(newQuestion());
}
savedState = state();
const draft = drafts.read();
if (draft) {
  show(draft.entries, draft.base);
}
form.dataset.ready = "";
