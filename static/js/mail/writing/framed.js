// The script of the form in a frame. It has the few things of core/page.js that the form needs.

import { reportActivity } from "../../core/activity.js";
import "../../core/dialogs.js";
import "../../core/fields.js";
import "../later.js";
import "./compose.js";

// This joins the stream of events, by which requests notice a dead server.
let hasJoined = false;
for (const type of ["keydown", "pointerdown", "submit"]) {
  addEventListener(type, () => {
    if (!hasJoined) {
      hasJoined = true;
      reportActivity();
    }
  }, true);
}
