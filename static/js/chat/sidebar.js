// The list of channels with its unread counts. After any other change, the server renders it and the header again.

import { subscribe } from "../core/events.js";
import { request } from "../core/http.js";
import { hasDraft } from "./drafts.js";

const MAX_COUNT = 999;

const openChannel = () => document.querySelector(".channel[data-channel]")?.dataset.channel ?? "";
const idsIn = (root) => String([...root.querySelectorAll("#channels [data-id]")].map((link) => link.dataset.id));

/** The event "rename" has the new path of the open channel. The document gets "chat-counts" with each event of the topic. */
export class Sidebar extends EventTarget {
  #root;
  #counts = {}; // of the latest event, by the ids of the channels
  #version; // of the list in the latest event; null if the page may have missed a change
  #news = []; // the keys of the user's notifications
  #latest = 0; // number of the latest request
  #chosen; // the id of the chosen channel, or ""

  constructor(root) {
    super();
    this.#root = root;
    this.#select(openChannel(), location);
    this.#showDrafts();
    document.addEventListener("chat-draft", () => this.#showDrafts());
    document.addEventListener("news", ({ detail }) => {
      this.#news = detail;
      this.#showCounts();
    });
    subscribe("channels", {
      onDenied: () => location.reload(), // Chat was switched off, and the page then says so.
      onEvent: (data) => this.#follow(data),
      // The stream has already sent the present state to another page.
      onPosition: () => {
        this.#version = null;
        this.load();
      },
    });
  }

  get links() {
    return [...this.#root.querySelectorAll("[data-id]")];
  }

  /** Open the channel after (1) or before (-1) the current one. */
  go(step, { onlyUnread }) {
    const links = step > 0 ? this.links : this.links.reverse();
    const current = links.findIndex((link) => link.hasAttribute("aria-current"));
    const others = [...links.slice(current + 1), ...links.slice(0, Math.max(current, 0))];
    others.find((link) => !onlyUnread || link.matches(".unread:not(.is-muted)"))?.click();
  }

  /** Mark the link of an address as the current one. Return it if it is that of a channel. */
  choose(url) {
    const path = url.pathname.replace(/\/details$/, "").replace(/^\/chat$/, "/chat/c/general");
    const link = this.links.find(({ pathname, dataset }) => [pathname, `/chat/c/${dataset.id}`, dataset.key.replace("@", "/chat/with/")].includes(path));
    this.#select(link?.dataset.id ?? "", url);
    return link;
  }

  /** Take note of a page whose pane is now shown. Its list can have a further channel, which is hidden or archived. */
  compare(page, url) {
    this.#select(openChannel(), url);
    if (idsIn(page) !== idsIn(document)) {
      this.load();
    }
  }

  /** Show a channel as read before the server knows it. */
  showRead(id) {
    if (id in this.#counts) {
      this.#counts[id] = { ...this.#counts[id], unread: 0 };
      this.#showCounts();
    }
  }

  async load() {
    this.#latest += 1;
    const [number, channel] = [this.#latest, openChannel()];
    const template = document.createElement("template");
    try {
      template.innerHTML = await (await request(`/chat/frame?channel=${channel}`)).text();
    } catch {
      this.#version = null; // The next event tries again.
      return;
    }
    if (number !== this.#latest) {
      return;
    }
    if (channel !== openChannel()) {
      await this.load();
      return;
    }
    const [old, about] = [document, template.content].map((root) => root.querySelector('[data-part="about"]')?.dataset.url);
    [...template.content.children].forEach(replacePart);
    if (about && about !== old && location.pathname === old) {
      this.dispatchEvent(new CustomEvent("rename", { detail: about }));
    }
    this.#markCurrent(location);
    this.#showCounts();
    this.#showDrafts();
  }

  #select(id, url) {
    this.#chosen = id;
    this.#markCurrent(url);
    // At once, it would cost a layout of a pane that is not finished.
    requestAnimationFrame(() => this.#root.querySelector("[aria-current]")?.scrollIntoView({ block: "nearest" }));
  }

  #markCurrent({ pathname }) {
    for (const link of this.#root.querySelectorAll("a.side-link")) {
      const isCurrent = link.dataset.id ? link.dataset.id === this.#chosen : link.pathname === pathname;
      link.ariaCurrent = isCurrent ? "page" : null;
    }
  }

  #showDrafts() {
    const mark = document.getElementById("draft-mark").content.firstElementChild;
    for (const link of this.links) {
      link.querySelector(".draft-mark")?.remove();
      if (hasDraft(link.dataset.id, "")) {
        link.querySelector(".badge").before(mark.cloneNode(true));
      }
    }
  }

  #follow(data) {
    const { channels, version } = data;
    document.dispatchEvent(new CustomEvent("chat-counts", { detail: data }));
    this.#counts = channels;
    this.#showCounts();
    const isCurrent = this.#version === undefined ? this.#shows(channels) : version === this.#version;
    this.#version = version;
    if (!isCurrent) {
      this.load();
    }
  }

  /** Return whether the list has these channels. It also has the open one if that is hidden or archived. */
  #shows(channels) {
    const ids = this.links.filter((link) => link.dataset.id in channels || !link.ariaCurrent).map((link) => link.dataset.id);
    return String(ids.sort()) === String(Object.keys(channels).sort());
  }

  #showCounts() {
    for (const link of this.links) {
      const { id } = link.dataset;
      const news = this.#news.filter((key) => key.startsWith(`chat/${id}/`)).length;
      link.classList.toggle("has-news", news > 0);
      if (id in this.#counts) {
        const { unread } = this.#counts[id];
        link.classList.toggle("unread", unread > 0);
        // A blue badge counts the same as the one beside "Chat".
        const count = unread && (news || unread);
        link.querySelector("[data-count]").textContent = count > MAX_COUNT ? `${MAX_COUNT}+` : count;
      }
    }
  }
}

/** Rename the open channel in the title and the message field, which the server does not render again. */
function showNewName(old, name) {
  // notifications.js puts its count before each new title.
  document.title = document.title.replace(/^\(\d+\+?\) /, "").replace(old, name);
  for (const field of document.querySelectorAll(".composer textarea")) {
    field.placeholder = field.placeholder.replace(old, name);
  }
}

/** Put a part of the frame in the place of the present one, and keep the focus. */
function replacePart(part) {
  const old = document.querySelector(`[data-part="${part.dataset.part}"]`);
  if (!old) {
    return;
  }
  const { name, state } = part.dataset;
  if (state !== old.dataset.state && !document.querySelector(".channel-page")) {
    location.reload(); // The channel was archived or opened again, which changes what every message offers.
  }
  if (name !== old.dataset.name) {
    showNewName(`#${old.dataset.name}`, `#${name}`);
  }
  const controls = (root) => [root, ...root.querySelectorAll("a, button")];
  const identity = (element) => element.getAttribute("href") ?? element.textContent;
  const focused = old.contains(document.activeElement) ? identity(document.activeElement) : null;
  old.replaceWith(part);
  controls(part).find((each) => identity(each) === focused)?.focus();
}
