// The details and the form of an event, in the dialog of the calendar or as a page. Forms are sent without leaving the page, so
// nothing that was typed is lost if the server cannot be reached.

import { fetchWatched, repeating, RequestFailed } from "../http.js";
import { localizeTimes } from "../times.js";
import { forgetDraft, keepDraft } from "./drafts.js";
import { assist } from "./event-form.js";

const RESULT = "calendar-result";

/** Return what an event's own page has left for the calendar to tell, or null. */
export function takeResult() {
  const result = JSON.parse(sessionStorage.getItem(RESULT));
  sessionStorage.removeItem(RESULT);
  return result;
}

export function leaveResult(result) {
  sessionStorage.setItem(RESULT, JSON.stringify(result));
}

function showProblem(content, text) {
  const problem = Object.assign(document.createElement("p"), { className: "problem", role: "alert", textContent: text });
  content.querySelector(".problem")?.remove();
  content.querySelector("header").after(problem);
  problem.scrollIntoView({ block: "nearest" });
}

/** Return the result of a form, or the content with which the server asks again. Throws an Error with a message for the user. */
async function send(form, submitter) {
  const body = new URLSearchParams(new FormData(form, submitter));
  const isRepeatable = body.get("uid") === ""; // All attempts to create an event have the same nonce.
  const attempt = async () => {
    const answer = await fetchWatched(form.action, { method: "POST", body, headers: { accept: "application/json" }, isRepeatable });
    if ([502, 503, 504].includes(answer.status)) {
      throw new RequestFailed(answer.status, answer.statusText);
    }
    return answer;
  };
  const response = await (isRepeatable ? repeating(attempt) : attempt()).catch(() => {
    throw new Error("The server cannot be reached. Please try again.");
  });
  if (response.headers.get("content-type") === "application/json") {
    const result = await response.json();
    if (!response.ok) {
      throw new Error(result.error);
    }
    return { result };
  }
  const again = new DOMParser().parseFromString(await response.text(), "text/html").querySelector("[data-panel]");
  if (!again) {
    throw new Error(`The server responded with status ${response.status}. Please try again.`);
  }
  return { again };
}

/** Prepare the element `[data-panel]` from the address `url`. `onDone` gets the result of its form. */
export function enhance(content, url, onDone) {
  localizeTimes(content);
  const eventForm = content.querySelector("[data-event-form]");
  if (eventForm) {
    keepDraft(eventForm, url);
    assist(eventForm);
  }
  (content.querySelector(".problem") ? content.querySelector("h1") : content.querySelector("[autofocus]"))?.focus();
  // A long event is read from its title, although this button is at its end.
  content.querySelector("[data-focus]")?.focus({ preventScroll: true });
  let isSending = false;
  content.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (isSending) {
      return;
    }
    isSending = true;
    try {
      const { result, again } = await send(event.target, event.submitter);
      if (again) {
        content.replaceWith(again);
        enhance(again, url, onDone);
      } else {
        forgetDraft(eventForm, url);
        onDone(result);
      }
    } catch (error) {
      showProblem(content, error.message);
    } finally {
      isSending = false;
    }
  });
}
