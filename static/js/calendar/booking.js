// A booking page for visitors. It also works without this script, at first in the zone of the page.

import { reportTimeZone } from "../core/times.js";
import { enhanceMonth } from "./booking-month.js";

const hasZone = () => document.cookie.includes("penncloud_zone=");
const hadZone = hasZone();
reportTimeZone();

// On a first visit, the server learns the visitor's time zone only now.
const hasChosenZone = new URLSearchParams(location.search).has("zone");
if (!hadZone && hasZone() && !hasChosenZone && document.querySelector("[data-zone]")) {
  location.replace(location.pathname + location.search);
}

if (document.getElementById("booking-month")) {
  enhanceMonth();
}
