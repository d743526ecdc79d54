// Every page: times in the local time zone, notifications, the field for people, and a banner while the server cannot be reached.

import { onConnection } from "./events.js";
import { userName } from "./http.js";
import "./notifications.js";
import "./people-field.js";
import { localizeTimes, reportTimeZone } from "./times.js";

localizeTimes();
if (userName) {
  reportTimeZone();
}

const banner = document.querySelector("[data-connection]");
onConnection((connected) => {
  banner.hidden = connected;
});
