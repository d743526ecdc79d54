// The pages of the calendar other than its views: settings, an event or a form.

import { leaveTo } from "../core/leaving.js";
import { showAsPage } from "./event-page.js";
import { connectSidebar, sidebar } from "./sidebar.js";

const { today } = sidebar.dataset;
connectSidebar((day) => leaveTo(`/calendar?date=${day}`)).show({ date: today, today });
// A day that is typed waits for Enter, because its first digit already changes the field.
const field = /** @type {HTMLInputElement} */ (document.getElementById("date"));
let isTyped = false;
field.addEventListener("keydown", () => (isTyped = true));
field.addEventListener("pointerdown", () => (isTyped = false));
field.addEventListener("change", () => isTyped || field.form?.requestSubmit());
document.querySelectorAll("[data-panel]").forEach(showAsPage);
