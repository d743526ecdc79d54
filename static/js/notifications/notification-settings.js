// The switch for desktop notifications.

import { areAlertsOn, turnOffAlerts, turnOnAlerts } from "./alerts.js";
import { tr } from "../core/i18n.js";

const button = document.getElementById("notifications-switch");
const problem = document.getElementById("notifications-problem");

function show() {
  const isOn = areAlertsOn();
  button.textContent = isOn ? tr("Turn off") : tr("Turn on");
  document.getElementById("notifications-state").hidden = !isOn;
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
