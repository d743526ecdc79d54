// An event or a form as a page of its own.

import { enhance, leaveResult } from "./forms.js";

const url = location.href;

function show(content) {
  enhance(content, url, async ({ send, again }) => {
    try {
      const result = await send();
      leaveResult(result);
      location.assign(result.url);
    } catch {
      if (again() !== content) {
        content.replaceWith(again());
      }
      show(again());
    }
  });
}

export function showAsPage(content) {
  show(content);
  // What is copied from the address bar should work for others, too.
  const link = content.querySelector("[data-copy-link]");
  if (link) {
    history.replaceState(null, "", link.href);
  }
}
