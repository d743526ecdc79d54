// Lets each part open where the user has left it. A page takes part with `data-place` on any element.
// With the value "exact", the part opens at its beginning if that address redirects.

import { isPlainClick, leaveTo } from "./leaving.js";

const PREFIX = "place:";
const RETURNING = "returning-to"; // the part whose remembered place this tab is loading

const currentPart = () => document.querySelector(".apps [aria-current]")?.getAttribute("href");

/** Remember the present address for its part. */
export function rememberPlace() {
  if (currentPart() && document.querySelector("[data-place]")) {
    localStorage.setItem(PREFIX + currentPart(), location.pathname + location.search);
  }
}

/** Let the links to other parts lead to their places. The link of the present part leads to its beginning. */
export function followPlaces() {
  const returning = sessionStorage.getItem(RETURNING);
  sessionStorage.removeItem(RETURNING);
  const isRedirected = returning && localStorage.getItem(PREFIX + returning) !== location.pathname + location.search;
  if (returning && document.querySelector(isRedirected ? "[data-missing], [data-place=exact]" : "[data-missing]")) {
    localStorage.removeItem(PREFIX + returning);
    location.replace(returning);
    return;
  }
  rememberPlace();
  const follow = (event) => {
    const part = event.target.closest("a:not([aria-current])")?.getAttribute("href");
    const place = part && localStorage.getItem(PREFIX + part);
    if (place && isPlainClick(event)) {
      event.preventDefault();
      sessionStorage.setItem(RETURNING, part);
      leaveTo(location.origin + place);
    }
  };
  document.querySelectorAll(".apps, .bottom-bar").forEach((links) => links.addEventListener("click", follow));
}
