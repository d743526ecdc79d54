// Returns to an application after a login or logout, once the browser has nothing left of an earlier user.

import { forgotten } from "../app/privacy.js";

const link = /** @type {HTMLAnchorElement} */ (document.getElementById("application"));

forgotten.then(() => {
  link.hidden = true; // A code works only once.
  location.replace(link.href);
});
