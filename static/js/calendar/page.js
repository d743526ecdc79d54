// The pages of the calendar other than its views: settings, an event or a form.

import { leaveTo } from "../core/leaving.js";
import { showAsPage } from "./event-page.js";
import { connectSidebar, sidebar } from "./sidebar.js";

const { today } = sidebar.dataset;
connectSidebar((day) => leaveTo(`/calendar?date=${day}`)).show({ date: today, today });
document.querySelectorAll("[data-panel]").forEach(showAsPage);
