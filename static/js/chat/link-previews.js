// Previews of the links to our own files, events and messages. They depend on the reader's rights, so the page asks for them.

import { postJson } from "../core/http.js";

// As in web/chat/_previews.py
const MAX_LINKS = 20;
const MAX_PER_MESSAGE = 3;
const MAX_KNOWN = 500;

const known = new Map(); // address -> promise of its HTML, until the user opens another channel
const handled = new WeakSet(); // the texts of messages
const wanted = []; // of the next requests: {link, resolve}

async function askForWanted() {
  while (wanted.length > 0) {
    const some = wanted.splice(-MAX_LINKS); // The newest messages are in view.
    const answer = await postJson("/chat/previews", { links: some.map(({ link }) => link) }, { isRepeatable: true }).catch(() => []);
    some.forEach(({ resolve }, index) => resolve(answer[index] ?? ""));
  }
}

function previewOf(link) {
  if (!known.has(link)) {
    if (known.size >= MAX_KNOWN) {
      known.clear();
    }
    known.set(link, new Promise((resolve) => {
      if (wanted.push({ link, resolve }) === 1) {
        queueMicrotask(askForWanted);
      }
    }));
  }
  return known.get(link);
}

async function show(message) {
  const text = message.querySelector(".message-text");
  if (!text || handled.has(text)) {
    return;
  }
  handled.add(text);
  // A forwarded message quotes what its link leads to.
  const own = [...text.querySelectorAll("a[href]:not(.mention, blockquote > :first-child > a)")].filter(({ origin }) => origin === location.origin);
  const links = [...new Set(own.map(({ pathname, search }) => pathname + search))].slice(0, MAX_PER_MESSAGE);
  const html = (await Promise.all(links.map(previewOf))).join("");
  if (html) {
    text.parentElement.insertAdjacentHTML("beforeend", html);
  }
}

function showAll() {
  document.querySelectorAll(".channel .message").forEach(show);
}

document.addEventListener("chat-pane", () => {
  known.clear();
  showAll();
});
document.addEventListener("chat-view", showAll);
document.addEventListener("chat-shown", ({ detail }) => show(detail.message));
showAll();
