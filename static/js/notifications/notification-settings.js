// The switch for desktop notifications.

import { areAlertsOn, turnOffAlerts, turnOnAlerts } from "./alerts.js";

const button = document.getElementById("notifications-switch");
const problem = document.getElementById("notifications-problem");

function show() {
  button.setAttribute("aria-checked", String(areAlertsOn()));
}

button.addEventListener("click", async () => {
  if (areAlertsOn()) {
    turnOffAlerts();
  } else {
    problem.hidden = await turnOnAlerts();
  }
  show();
});
show();
