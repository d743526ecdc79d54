// What is typed into the form of an event stays in the tab until it is saved or cancelled.

import { Drafts } from "../core/drafts.js";

const TIMES = ["start_date", "start_time", "end_date", "end_time", "all_day", "days", "opened"];
const drafts = new Drafts("calendar-draft:", { isPerTab: true, isText: true });
const sending = new Set(); // the drafts that are on their way to the server

/** New events share one draft, so that it is found again at whatever time the user clicks. A prefilled form has its own. */
function keyOf(url) {
  const { pathname, search, searchParams } = new URL(url, location.href);
  const isBlank = pathname === "/calendar/new" && !["title", "description", "attendees", "place", "rooms"].some((name) => searchParams.has(name));
  return isBlank ? pathname : pathname + search;
}

/** Return whether the form at this address opens with something that was typed before. */
export function hasDraft(url) {
  const draft = drafts.read(keyOf(url));
  return Boolean(draft) && !sending.has(draft);
}

const foldedValues = (form) => String([...form.querySelectorAll(".more-options [name]")].map(({ value, checked }) => [value, checked]));

/** A draft also has the values on which it is based, so the server notices what others have changed since. */
function restore(form, draft, skipped) {
  for (const field of form.elements) {
    const values = draft.getAll(field.name);
    if (!field.name || field.type === "submit" || skipped.includes(field.name)) {
      continue;
    }
    if (field.type === "checkbox" || field.type === "radio") {
      field.checked = values.includes(field.value);
      continue;
    }
    const value = values[[...form.elements].filter((each) => each.name === field.name).indexOf(field)];
    if (value !== undefined) {
      field.closest("people-field")?.querySelector(".chips").replaceChildren();
      field.value = value;
      field.closest("people-field")?.check?.();
    }
  }
}

/** Call `submit()` of the result when the form is sent, and what that returns with whether it was saved. */
export function keepDraft(form, url) {
  const key = keyOf(url);
  const save = () => drafts.save(key, new URLSearchParams(new FormData(form)));
  const note = form.querySelector("[data-restored]");
  if ("isRefused" in form.dataset) {
    save();
  } else if (hasDraft(url)) {
    const hasChosenTime = new URL(url, location.href).searchParams.has("start");
    const before = foldedValues(form);
    restore(form, new URLSearchParams(drafts.read(key)), ["csrf", ...(hasChosenTime ? TIMES : [])]);
    if (foldedValues(form) !== before) {
      form.querySelector(".more-options").open = true;
    }
    note.hidden = false;
  }
  // The field for people also reports input when it turns its first text into chips.
  let isTouched = false;
  let isFinished = false;
  for (const kind of ["click", "keydown", "input"]) {
    form.addEventListener(kind, (event) => (isTouched ||= event.isTrusted), true);
  }
  // After the listeners that adjust other fields
  form.addEventListener("input", () => setTimeout(() => isTouched && form.isConnected && !isFinished && save()));
  for (const link of form.querySelectorAll("[data-discard]")) {
    link.addEventListener("click", () => {
      isFinished = true;
      drafts.remove(key);
    });
  }
  function submit() {
    save();
    const sent = drafts.read(key);
    isFinished = true;
    sending.add(sent);
    return (isSaved) => {
      isFinished = isSaved;
      sending.delete(sent);
      // The user may have begun the next event meanwhile.
      if (isSaved && drafts.read(key) === sent) {
        drafts.remove(key);
      }
    };
  }
  return { submit };
}
