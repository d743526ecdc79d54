// The pages about backups: printing the recovery key, the fields of a target, and the state of a run.

import "../core/copy.js";
import { localizeTimes } from "../core/times.js";

const REFRESH_MS = 3000;

for (const button of document.querySelectorAll("[data-print]")) {
  button.hidden = false;
  button.addEventListener("click", () => window.print());
}

const target = document.querySelector(".backup-plan [name=target]");

function showFieldsOfTarget() {
  const kind = /^\s*s3:/i.test(target.value) ? "bucket" : "directory";
  for (const part of target.form.querySelectorAll("[data-for]")) {
    part.hidden = part.dataset.for !== kind;
  }
}

if (target) {
  target.addEventListener("input", showFieldsOfTarget);
  showFieldsOfTarget();
}

/** Replace the parts that a run changes, and not the page, whose form may have been edited. */
async function followRun() {
  const state = document.getElementById("backup-state");
  if (!state?.hasAttribute("data-running")) return;
  await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
  const response = await fetch("/admin/backups").catch(() => null);
  if (response?.ok) {
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const next = page.getElementById("backup-state");
    if (!next) return;
    localizeTimes(page);
    state.toggleAttribute("data-running", next.hasAttribute("data-running"));
    for (const id of ["backup-state", "backup-list"]) {
      const [shown, fresh] = [document.getElementById(id), page.getElementById(id)];
      if (fresh && shown.innerHTML !== fresh.innerHTML) shown.replaceChildren(...fresh.childNodes);
    }
  }
  followRun();
}

followRun();
