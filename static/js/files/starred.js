// The page "Starred". A file stays in the list when it loses its star, so that a second click undoes that.

import { tr } from "../core/i18n.js";
import { postJson } from "../core/http.js";
import { act } from "../core/notice.js";

document.querySelector(".listing")?.addEventListener("submit", (event) => {
  event.preventDefault();
  const { target: form, submitter: button } = event;
  const name = button.value.slice(1);
  const wasStarred = button.ariaPressed === "true";
  const send = (isStarred) => postJson(isStarred ? "/file/star" : "/file/unstar", { folder: form.elements.folder.value, items: [{ name }] });
  act({
    apply: () => (button.ariaPressed = String(!wasStarred)),
    revert: () => (button.ariaPressed = String(wasStarred)),
    send: () => send(!wasStarred),
    undo: () => send(wasStarred),
    text: wasStarred ? tr("Star removed from “{name}”", { name }) : tr("“{name}” starred", { name }),
  });
});
