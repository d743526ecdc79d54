// The document editor's actions on its file: share, copy link and rename.

import { cloudName, postJson } from "../core/http.js";
import { afterActions, showNotice } from "../core/notice.js";
import { copyLink } from "../files/copy-link.js";
import { root } from "./place.js";
import { nameFor, stemOf, titleOf } from "./titles.js";

/** @param {string} name */
export function showName(name) {
  document.title = `${titleOf(name)} · ${cloudName}`;
  root.querySelector("h1 bdi").textContent = titleOf(name);
  root.dataset.name = name;
}

function rename() {
  const dialog = root.querySelector('[data-dialog="rename"]');
  const [field, problem, button] = dialog.querySelectorAll("input, .problem, .primary");
  dialog.onreset = () => dialog.close();
  dialog.onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    const { folder, name } = root.dataset;
    button.disabled = true;
    try {
      const { entry } = await afterActions(() => postJson("/file/rename", { folder, name, new_name: nameFor(name, field.value) }));
      showName(entry.name);
      dialog.close();
    } catch (error) {
      Object.assign(problem, { hidden: false, textContent: /** @type {Error} */ (error).message });
      field.focus();
    }
    button.disabled = false;
  };
  [field.value, problem.hidden] = [titleOf(root.dataset.name), true];
  dialog.showModal();
  field.setSelectionRange(0, stemOf(root.dataset.name).length);
}

async function share() {
  await (await import("../files/share.js")).share(root.dataset.folder, root.dataset.name);
}

export function connectFileActions() {
  const renameButton = root.querySelector("[data-rename]");
  renameButton.addEventListener("click", rename);
  root.querySelector("h1 bdi").addEventListener("click", () => renameButton.hidden || rename());
  root.querySelector("[data-copy-link]").addEventListener("click", () => copyLink(root.dataset.url));
  root.querySelector("[data-share]").addEventListener("click", () => share().catch((error) => showNotice(error.message)));
}
