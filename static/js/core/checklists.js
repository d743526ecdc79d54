// Hides a checklist of the home page at once, with “Undo”.

import { tr } from "./i18n.js";
import { request } from "./http.js";
import { act } from "./notice.js";

for (const checklist of document.querySelectorAll(".checklist")) {
  const form = checklist.querySelector("form");
  const post = (more) =>
    request(form.action, { method: "POST", isRepeatable: true, body: new URLSearchParams([...new FormData(form), ...more]) });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    act({
      apply() {
        checklist.hidden = true;
        document.getElementById("main").focus({ preventScroll: true });
      },
      revert() {
        checklist.hidden = false;
        form.querySelector("button").focus();
      },
      send: () => post([]),
      undo: () => post([["undo", "yes"]]),
      text: tr("Checklist hidden."),
    });
  });
}
