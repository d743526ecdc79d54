// Makes the frame with an HTML message as high as its content. The frame itself cannot run scripts.

const MIN_ZOOM = 0.5;

const connected = new WeakSet(); // documents

function fit(frame) {
  const { body, documentElement: root, URL: url } = frame.contentDocument ?? {};
  if (!root || url === "about:blank" || !frame.clientWidth) {
    return; // It is in a closed part of the conversation, or was removed.
  }
  // Messages that are too wide for the screen are reduced, as far as they stay readable.
  body.style.zoom = "";
  const zoom = root.clientWidth / root.scrollWidth;
  if (zoom < 1) {
    body.style.zoom = Math.max(zoom, MIN_ZOOM);
  }
  const scrollbar = frame.clientHeight - root.clientHeight;
  frame.style.height = `${Math.ceil(root.getBoundingClientRect().height) + scrollbar}px`;
}

function connect(frame) {
  const content = frame.contentDocument;
  if (!content?.body) {
    return;
  }
  if (connected.has(content)) {
    fit(frame);
    return;
  }
  connected.add(content);
  // Shortcuts also work after a click into the text.
  content.addEventListener("keydown", (event) => {
    if (!frame.dispatchEvent(new KeyboardEvent("keydown", event))) {
      event.preventDefault();
    }
  });
  fit(frame);
  content.fonts.ready.then(() => fit(frame));
  for (const event of ["load", "toggle"]) {
    // These events do not bubble. Images can change the height when they arrive.
    content.addEventListener(event, () => fit(frame), true);
  }
}

/** Connect the frames in an element that was added to the page. */
export function fitFrames(root) {
  for (const frame of root.querySelectorAll("iframe.html")) {
    frame.addEventListener("load", () => connect(frame));
    connect(frame);
    let width = frame.clientWidth;
    new ResizeObserver(() => {
      if (frame.clientWidth !== width) {
        width = frame.clientWidth;
        fit(frame);
      }
    }).observe(frame);
  }
}

document.addEventListener("toggle", ({ target }) => {
  const template = target.querySelector(".thread details[open] > template");
  if (template) {
    template.replaceWith(template.content);
    fitFrames(target);
  }
}, true);

fitFrames(document);
