// The buttons that turn push messages on and off in this browser.

import { RequestFailed } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { pushState, subscribeToPush, unsubscribeFromPush } from "./push.js";

const root = document.querySelector("[data-push]");
const problem = root.querySelector("[data-problem]");

async function showState() {
  const state = await pushState();
  for (const part of root.querySelectorAll("[data-state]")) {
    part.hidden = part.dataset.state !== state;
  }
}

function showProblem(error) {
  problem.textContent = error instanceof RequestFailed ? error.message : tr("The browser cannot use its push service: {reason}", { reason: error.message });
  problem.hidden = false;
}

function onClick(button, change) {
  button.addEventListener("click", async () => {
    button.disabled = true;
    problem.hidden = true;
    try {
      await change();
      if (document.querySelector("[data-push-devices]")) {
        location.replace("/account/push");
      } else {
        await showState();
        root.querySelector("button:not([hidden])")?.focus();
      }
    } catch (error) {
      showProblem(error);
    }
    button.disabled = false;
  });
}

// Safari asks for the permission only directly after a click.
onClick(root.querySelector("[data-turn-on]"), async () => (await Notification.requestPermission()) === "granted" && subscribeToPush());
onClick(root.querySelector("[data-turn-off]"), unsubscribeFromPush);
showState().catch(showProblem);
