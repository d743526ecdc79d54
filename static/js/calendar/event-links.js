// The meeting room and the attachments in the form of an event.

import { postJson } from "../core/http.js";
import { tr } from "../core/i18n.js";

const changed = (field) => field.dispatchEvent(new Event("input", { bubbles: true }));

function editMeeting(form, showProblem) {
  const field = form.elements.meeting;
  const buttons = form.querySelectorAll("[data-add-meeting]");
  const show = () => {
    form.querySelector("[data-meeting]").hidden = !field.value;
    buttons.forEach((button) => button.toggleAttribute("hidden", Boolean(field.value)));
  };
  let adding = null;
  buttons.forEach((button) => button.addEventListener("click", () => {
    adding ??= postJson(button.dataset.addMeeting).then(({ url }) => {
      const hasFocus = document.activeElement === button;
      field.value = url;
      show();
      changed(field);
      if (hasFocus) {
        field.focus();
      }
    }).finally(() => (adding = null));
    adding.catch((error) => showProblem(error.message));
  }));
  // Otherwise an event that is saved quickly would lack its room.
  form.addEventListener("submit", (event) => {
    if (adding) {
      event.preventDefault();
      event.stopPropagation();
      adding.then(() => form.requestSubmit(), () => {});
    }
  });
  form.querySelector("[data-remove-meeting]").addEventListener("click", () => {
    field.value = "";
    show();
    changed(field);
    (buttons[0] ?? form.elements.description).focus();
  });
  show();
}

function editAttachments(form, showProblem) {
  const field = form.elements.attachments;
  const list = form.querySelector("[data-attachments]");
  const button = form.querySelector("[data-add-attachments]");
  const attached = () => JSON.parse(field.value);
  const store = (attachments) => {
    field.value = JSON.stringify(attachments);
    show();
    changed(field);
  };
  const rowOf = ({ url, name }) => {
    const row = form.querySelector("[data-attachment]").content.firstElementChild.cloneNode(true);
    Object.assign(row.querySelector("a"), { href: url, title: url });
    row.querySelector("bdi").textContent = name;
    row.querySelector("button").ariaLabel = tr("Remove {name}", { name });
    row.querySelector("button").addEventListener("click", () => {
      store(attached().filter((each) => each.url !== url));
      button.focus();
    });
    return row;
  };
  function show() {
    list.querySelectorAll("li:has([data-remove-attachment])").forEach((row) => row.remove());
    list.append(...attached().filter(({ url }) => /^https?:\/\//i.test(url)).map(rowOf));
  }
  button.addEventListener("click", async () => {
    try {
      const { pickFiles } = await import("../files/picker.js");
      const picked = (await pickFiles()).map(({ url, name, type }) => ({ url: location.origin + url, name, type }));
      store([...attached(), ...picked.filter(({ url }) => !attached().some((each) => each.url === url))]);
    } catch (error) {
      showProblem(error.message);
    }
  });
  show();
}

export function editLinks(form, showProblem) {
  editMeeting(form, showProblem);
  editAttachments(form, showProblem);
}
