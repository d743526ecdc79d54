// The pages about backups: printing the recovery key, the fields of a target, and the state of a run.

import "../core/copy.js";
import { updateLiveParts } from "../core/live-parts.js";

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

// The page is not loaded again, because its form may have been edited.
while (document.querySelector("#backup-state[data-running]")) {
  await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
  const error = await updateLiveParts("/admin/backups").catch((failure) => failure);
  if ([401, 403].includes(error?.status)) break;
}
