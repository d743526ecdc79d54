// Dialog and page "Share". The server renders the content, for the dialog again after each change.

import { tr } from "../core/i18n.js";
import { activateCopyButtons } from "../core/copy.js";
import { request } from "../core/http.js";
import { holdPage } from "../core/leaving.js";
import { afterActions, showNotice } from "../core/notice.js";
import { keysOf, noteChange, whenAnswered } from "./unanswered.js";

const load = async (url, options) => (await request(url, options)).text();
const edited = new WeakSet(); // forms with input that is not submitted
let isLoading = false;

// A changed right is saved at once.
document.addEventListener("change", ({ target }) => {
  const form = target.closest(".people li > form");
  form?.requestSubmit(form.querySelector('[value="share"]'));
});

document.addEventListener("input", ({ target }) => target.form && edited.add(target.form));
document.addEventListener("submit", ({ target: form }) => edited.delete(form));

/** Return what identifies a form, also in the next content. */
function keyOf(form) {
  const fields = form.querySelectorAll('[type="hidden"]:is([name="user"], [name="token"], [name="complete"]), [name="do"]');
  return [...fields].map((field) => field.value).join();
}

const detailsOf = (form) => form.closest("details") ?? form.querySelector("details");

function parse(html) {
  const template = document.createElement("template");
  template.innerHTML = html;
  const parts = document.importNode(template.content, true);
  activateCopyButtons(parts);
  return parts;
}

/**
 * Send a form, and return the next content. The form may be sent again before that is shown, so it gets the base of what was saved.
 * @param {HTMLFormElement} form
 * @param {URLSearchParams} body
 */
async function post(form, body) {
  const { base } = form.elements;
  if (base) {
    body.set("base", base.value);
  }
  const parts = parse(await load("/file/share", { method: "POST", body }));
  const next = parts.querySelector("[data-next-base]");
  if (base && next) {
    base.value = next.value;
  }
  next?.remove();
  return parts;
}

/** Show the content after the forms `sent`. What the user has opened or entered in others stays. */
function update(content, parts, sent) {
  const focused = document.activeElement;
  const present = new Map([...parts.querySelectorAll("form")].map((form) => [keyOf(form), form]));
  for (const form of content.querySelectorAll("form")) {
    const next = present.get(keyOf(form));
    if (next && (edited.has(form) || !sent.has(form))) {
      detailsOf(next)?.toggleAttribute("open", detailsOf(form).open);
      if (edited.has(form) || form.contains(focused)) {
        next.replaceWith(form);
      }
    }
  }
  content.replaceChildren(parts);
  const newLink = focused?.value === "create-link" ? content.querySelector(".link:not(.lasting) button:not([hidden])[data-copy]") : null;
  (content.contains(focused) ? focused : newLink ?? content.querySelector("input:not([type=hidden])"))?.focus();
}

/** Let the next names replace those that a form has sent. Return a function that keeps them after all. */
function replaceSentNames(form) {
  const field = form.querySelector("people-field");
  const waiting = new AbortController();
  for (const type of ["beforeinput", "paste", "drop"]) {
    field?.addEventListener(type, () => (waiting.abort(), field.clear()), { capture: true, signal: waiting.signal });
  }
  return () => waiting.abort();
}

function createProblem(text) {
  return Object.assign(document.createElement("p"), { className: "problem", role: "alert", textContent: text });
}

/** Send the forms in `content` one after the other, until `signal` aborts. Only the last answer has all changes, and is shown. */
function sendForms(content, keys, signal) {
  const sending = []; // the bodies of the requests, in their order
  const sent = new Set();
  let answer = null;
  let problems = [];

  async function send({ target: form, submitter }, body) {
    let problem;
    const keepNames = replaceSentNames(form);
    submitter.ariaBusy = "true";
    try {
      answer = await noteChange(keys, afterActions(() => post(form, body)));
      sent.add(form);
      problem = [...answer.children].find((each) => each.matches(".problem"));
    } catch (error) {
      problem = createProblem(error.message);
      edited.add(form);
    }
    submitter.ariaBusy = null;
    sending.shift();
    if (problem) {
      problems.push(problem);
      keepNames();
    }
    if (signal.aborted && problem) {
      showNotice(tr("That did not work. {reason}", { reason: problem.textContent }));
    } else if (!signal.aborted && !sending.length) {
      if (answer) {
        update(content, answer, sent);
      }
      content.querySelectorAll(":scope > .problem").forEach((each) => each.remove());
      content.prepend(...problems);
      (problems[0] ?? content.querySelector(":scope > .caution"))?.scrollIntoView({ block: "nearest" });
      [answer, problems] = [null, []];
      sent.clear();
    }
    return !problem;
  }

  content.addEventListener("submit", (event) => {
    event.preventDefault();
    const body = new URLSearchParams(new FormData(event.target, event.submitter));
    // A double click creates one link.
    if (String(body) !== sending.at(-1)) {
      sending.push(String(body));
      holdPage(send(event, body));
    }
  }, { signal });
}

/** Show with whom the file or folder `name` in `folder` is shared. Return when the dialog is closed. */
export async function share(folder, name) {
  const dialog = document.querySelector('[data-dialog="share"]');
  const content = dialog.querySelector("[data-content]");
  const keys = keysOf(folder, [{ name }]);
  if (isLoading) {
    return; // After a double click, each form would be sent twice.
  }
  isLoading = true;
  await whenAnswered(keys);
  content.replaceChildren(parse(await load(`/file/share?${new URLSearchParams({ folder, name })}`).finally(() => (isLoading = false))));
  dialog.querySelector("[data-title]").textContent = tr("Share “{name}”", { name });
  const opening = new AbortController();
  sendForms(content, keys, opening.signal);
  await new Promise((resolve) => {
    dialog.addEventListener("close", resolve, { once: true });
    dialog.showModal();
  });
  opening.abort();
}
