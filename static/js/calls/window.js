// A call has a window of its own, so that it continues while the user opens other pages.

import { leaveTo } from "../core/leaving.js";

/** Open the window of a call, or bring it to the front. If the browser refuses, use this one. @param {string} url */
export function openCall(url) {
  const { pathname, href } = new URL(url, location.href);
  // Without a URL, a window that is in the call is not reloaded.
  const opened = open("", pathname, "popup,width=960,height=640");
  if (!opened) {
    leaveTo(href);
  } else if (opened.location.pathname !== pathname) {
    opened.location.href = href;
  }
  opened?.focus();
}
