// Keeps the page open until the server has the actions that it already shows as done.

const waiting = new Set();

/** Return whether a click on a link means to open it in this tab. */
export const isPlainClick = (event) =>
  !(event.defaultPrevented || event.button || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey);

/** Return the link that a click is about to open in this tab, if any. */
export const clickedLink = (event) =>
  isPlainClick(event) && event.target.closest?.("a[href]:not([download], [target], [href^='#'])");

/** Open another page as soon as nothing holds this one. If something fails meanwhile, stay, so that the user sees it. */
export async function leaveTo(url) {
  let isDone = true;
  while (waiting.size && isDone) {
    isDone = (await Promise.all(waiting)).every(Boolean);
  }
  if (isDone) {
    location.assign(url);
  }
}

function delayLink(event) {
  const link = clickedLink(event);
  if (link) {
    event.preventDefault();
    leaveTo(link.href);
  }
}

const askFirst = (event) => event.preventDefault();

/** Delay links, and ask before the tab is closed, until `isAgreed` resolves. It tells whether the action has succeeded. */
export async function holdPage(isAgreed) {
  waiting.add(isAgreed);
  // These are added so late that all other listeners come first.
  addEventListener("click", delayLink);
  addEventListener("beforeunload", askFirst);
  await isAgreed;
  waiting.delete(isAgreed);
  if (!waiting.size) {
    removeEventListener("click", delayLink);
    removeEventListener("beforeunload", askFirst);
  }
}
