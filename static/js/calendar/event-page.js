// An event or its form as a page of its own.

import { enhance, leaveResult } from "./forms.js";

enhance(document.querySelector("[data-panel]"), location.href, (result) => {
  leaveResult(result);
  location.assign(result.url);
});
