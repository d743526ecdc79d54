// Shows the results of a mail search while the user types.

import { showList } from "./mail-list.js";
import { mailUrl } from "./mail-place.js";

const DELAY_MS = 200;
const form = document.querySelector(".mail-search");
let timer = 0;
let running = new AbortController();

async function search() {
  running.abort();
  running = new AbortController();
  const url = `${mailUrl}/search?${new URLSearchParams(new FormData(form))}`;
  try {
    await showList(url, { signal: running.signal });
    history.replaceState(null, "", url);
  } catch {
    // Aborted by the next search, or the server cannot be reached: Enter loads the page.
  }
}

form.addEventListener("input", () => {
  clearTimeout(timer);
  timer = setTimeout(search, DELAY_MS);
});
