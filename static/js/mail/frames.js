// The frames of formatted texts. They cannot run scripts, so the page fills and measures them. See web/mail/_frames.py.
// A frame gets the event "mail-frame" when its text or one of its images has loaded.

import { all } from "./page.js";

const MIN_ZOOM = 0.5;

/** @type {WeakSet<Document>} */
const connected = new WeakSet();

const isEmpty = (/** @type {HTMLIFrameElement} */ frame) => frame.contentDocument?.documentElement?.hasAttribute("data-empty-frame");

/** Make a frame as high as its content. @param {HTMLIFrameElement} frame */
function fit(frame) {
  const content = frame.contentDocument;
  if (!content?.body || content.URL === "about:blank" || !frame.clientWidth) {
    return; // It is in a closed part of the conversation, or was removed.
  }
  // Messages that are too wide for the screen are reduced, as far as they stay readable.
  const { body, documentElement: root } = content;
  body.style.zoom = "";
  const zoom = root.clientWidth / root.scrollWidth;
  body.style.zoom = zoom < 1 ? String(Math.max(zoom, MIN_ZOOM)) : "";
  const scrollbar = frame.clientHeight - root.clientHeight;
  frame.style.height = `${Math.ceil(root.getBoundingClientRect().height) + scrollbar}px`;
  if (!connected.has(content)) {
    connected.add(content);
    connect(frame, content);
  }
}

/** @param {HTMLIFrameElement} frame */
function fitLoaded(frame) {
  frame.dispatchEvent(new Event("mail-frame"));
  fit(frame);
}

/** Follow a document after its first layout, which has requested its fonts. @param {HTMLIFrameElement} frame @param {Document} content */
function connect(frame, content) {
  // Shortcuts also work after a click into the text.
  content.addEventListener("keydown", (event) => frame.dispatchEvent(new KeyboardEvent("keydown", event)) || event.preventDefault());
  content.fonts.ready.then(() => fit(frame));
  content.addEventListener("toggle", () => fit(frame), true);
  let planned = 0;
  for (const type of ["load", "error"]) {
    content.addEventListener(type, () => {
      cancelAnimationFrame(planned);
      planned = requestAnimationFrame(() => fitLoaded(frame));
    }, true);
  }
}

/** Put the text that a frame carries into its empty document. The frame keeps the text, because it may load again. @param {HTMLIFrameElement} frame */
function fill(frame) {
  const content = frame.contentDocument;
  const { whole, head = "", body = "" } = frame.dataset;
  // Only this document has the right policy. A server of another release sends an error page, and Back may restore another address.
  if (whole && isEmpty(frame) && content?.URL.split("#")[0] === frame.src) {
    content.head.insertAdjacentHTML("beforeend", head);
    content.body.innerHTML = body;
  } else if (whole || isEmpty(frame)) {
    loadWhole(frame);
  }
}

/** Load the text from the server, in a new frame, which adds nothing to the history. @param {HTMLIFrameElement} old */
function loadWhole(old) {
  const frame = /** @type {HTMLIFrameElement} */ (old.cloneNode());
  frame.src = old.dataset.whole ?? old.src;
  ["whole", "head", "body"].forEach((name) => delete frame.dataset[name]);
  old.replaceWith(frame);
  showFrame(frame);
}

/** @param {HTMLIFrameElement} frame */
function showFrame(frame) {
  frame.addEventListener("load", () => {
    fill(frame);
    fitLoaded(frame);
  });
  if (isEmpty(frame)) {
    fill(frame); // It has loaded before this script.
  }
  fit(frame);
  let width = frame.clientWidth;
  new ResizeObserver(() => {
    if (frame.clientWidth !== width) {
      width = frame.clientWidth;
      fit(frame);
    }
  }).observe(frame);
}

/** Fill and fit the frames in an element that was just added to the page. @param {ParentNode} root */
export function showFrames(root) {
  /** @type {HTMLIFrameElement[]} */ (all("iframe.html", root)).forEach(showFrame);
}

showFrames(document);
