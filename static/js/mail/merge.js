// The page of a mail merge: updates the progress and the results while the merge is being sent.

import { updateLiveParts } from "../core/live-parts.js";

const PAUSE_MS = 2000;

function refreshLater() {
  if (document.querySelector("#merge[data-sending]")) {
    setTimeout(() => updateLiveParts(location.href).then(refreshLater, refreshLater), PAUSE_MS);
  }
}

refreshLater();
