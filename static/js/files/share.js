// Dialog and page "Share". The server renders the content, for the dialog again after each change.

import { tr } from "../i18n.js";
import { activateCopyButtons } from "../copy.js";
import { request } from "../http.js";

const load = async (url, options) => (await request(url, options)).text();
let isLoading = false;

// A changed right is saved at once.
document.addEventListener("change", ({ target }) => {
  const form = target.closest(".people li > form");
  form?.requestSubmit(form.querySelector('[value="share"]'));
});

/** Show with whom the file or folder `name` in `folder` is shared. Return when the dialog is closed. */
export async function share(folder, name) {
  const dialog = document.querySelector('[data-dialog="share"]');
  const content = dialog.querySelector("[data-content]");
  const fill = (html) => {
    content.innerHTML = html;
    activateCopyButtons(content);
  };
  if (isLoading) {
    return; // After a double click, each form would be sent twice.
  }
  isLoading = true;
  fill(await load(`/file/share?${new URLSearchParams({ folder, name })}`).finally(() => (isLoading = false)));
  dialog.querySelector("[data-title]").textContent = tr("Share “{name}”", { name });
  const submit = async (event) => {
    event.preventDefault();
    const { submitter } = event;
    const body = new URLSearchParams(new FormData(event.target, submitter));
    submitter.disabled = true;
    try {
      fill(await load("/file/share", { method: "POST", body }));
      content.querySelector("input:not([type=hidden])")?.focus();
    } catch (error) {
      submitter.disabled = false;
      const problem = document.createElement("p");
      problem.className = "problem";
      problem.setAttribute("role", "alert");
      problem.textContent = error.message;
      content.prepend(problem);
    }
  };
  content.addEventListener("submit", submit);
  await new Promise((resolve) => {
    dialog.addEventListener("close", resolve, { once: true });
    dialog.showModal();
  });
  content.removeEventListener("submit", submit);
}
