// Updates the overview every two seconds while it is visible.

import { tr } from "../core/i18n.js";
import { repeat, updateStatus } from "./status.js";

const INTERVAL_MS = 2000;

repeat(INTERVAL_MS, async () => {
  if (document.visibilityState === "visible" && !(await updateStatus())) {
    const summary = document.querySelector("#summary .state");
    summary.textContent = tr("The cloud is not responding.");
    summary.className = "state bad";
  }
});
