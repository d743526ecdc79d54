// The messages of a channel's page. This module connects the lists with the feed, the outbox and the user's actions.

import { hideNotice, showNotice } from "../notice.js";
import { activate, restore } from "./composer.js";
import { Deletion } from "./deletion.js";
import { pickEmoji } from "./emoji-picker.js";
import { Feed } from "./feed.js";
import { keepFieldReady } from "./field-focus.js";
import { MessageControls } from "./message-controls.js";
import { MessageEditor } from "./message-editor.js";
import { MessageList } from "./message-list.js";
import { Outbox } from "./outbox.js";
import { Reading } from "./reading.js";
import { ask, channelUrl } from "./requests.js";
import { SidePanel } from "./side-panel.js";
import { showWaiting } from "./waiting-messages.js";

const MAX_ANNOUNCED = 5;
const NOTICE_MS = 2000;

const composerOf = (list) => list?.root.parentElement.querySelector(":scope > .message-writing form");

class Timeline {
  #root;
  #channel;
  #feed;
  #outbox;
  #panel;
  #editor;
  #deletion;
  #main;
  #reading;
  #thread = null; // the list in the side panel

  constructor(root) {
    const { channel, cursor, linked } = root.dataset;
    const catchUp = () => this.#feed.catchUp();
    this.#root = root;
    this.#channel = channel;
    this.#feed = new Feed(channel, cursor);
    this.#outbox = new Outbox(channel);
    this.#panel = new SidePanel(root, channel);
    this.#editor = new MessageEditor(channel, catchUp);
    this.#deletion = new Deletion(channel, () => this.#lists, catchUp);
    this.#main = this.#adopt(root.querySelector(".message-list"));
    this.#reading = "isMember" in root.dataset ? new Reading(this.#main, channel) : null;
    this.#adoptThread();
    new MessageControls(root, (...what) => attempt(() => this.#perform(...what)));
    this.#followFeed();
    this.#sendMessages();
    this.#followLinks();
    root.addEventListener("keydown", (event) => this.#editLast(event));
    keepFieldReady(root);
    if (linked) {
      attempt(() => this.#reveal(linked));
    } else if (this.#main.firstUnread) {
      this.#main.show(this.#main.firstUnread.dataset.id);
    }
  }

  get #lists() {
    return this.#thread ? [this.#main, this.#thread] : [this.#main];
  }

  #listOf(thread) {
    return this.#lists.find((list) => list.thread === thread);
  }

  #adopt(element) {
    const list = new MessageList(element, this.#channel);
    showWaiting(list, this.#outbox);
    this.#editor.resume(list);
    list.addEventListener("arrive", ({ detail }) => this.#announce(detail));
    return list;
  }

  #adoptThread() {
    const element = this.#panel.element?.querySelector(".message-list");
    this.#thread = element ? this.#adopt(element) : null;
    if (this.#thread) {
      new Reading(this.#thread, this.#channel).look();
    }
    if (composerOf(this.#thread)) {
      activate(composerOf(this.#thread));
    }
  }

  #followFeed() {
    this.#feed.addEventListener("changes", ({ detail: changes }) => {
      this.#lists.forEach((list) => list.apply(changes));
      for (const { author } of changes.filter((each) => each.is_new)) {
        document.dispatchEvent(new CustomEvent("chat-message", { detail: { author } }));
      }
      const concernsPins = ({ id, html }) => this.#panel.element.querySelector(`[data-id="${id}"]`) || html.includes(" data-pinned");
      if (this.#panel.hasPins && changes.some(concernsPins)) {
        attempt(() => this.#panel.refreshPins());
      }
    });
    this.#feed.addEventListener("reset", () => this.#lists.forEach((list) => list.reload()));
    this.#panel.addEventListener("open", () => {
      this.#adoptThread();
      // The feed has moved on while the panel was loaded.
      if (this.#thread && this.#feed.hasPassed(this.#panel.element.dataset.cursor)) {
        this.#thread.reload();
      }
    });
    this.#panel.addEventListener("close", () => {
      this.#adoptThread();
      this.#reading?.look();
    });
  }

  #sendMessages() {
    this.#root.addEventListener("chat-send", ({ detail }) => {
      if (!detail.thread) {
        this.#reading?.finish();
      }
      // The composer empties its field after this event, and a refusal fills it again.
      queueMicrotask(() => this.#outbox.add(detail));
      this.#listOf(detail.thread ?? "")?.showNewest();
    });
    this.#outbox.addEventListener("stored", ({ detail: { entry, change } }) => {
      const list = this.#listOf(entry.thread);
      // What the feed has brought can be newer.
      if (list && !list.find(change.id)) {
        list.apply([change]);
      }
    });
    this.#outbox.addEventListener("refused", ({ detail }) => this.#giveBack(detail));
    this.#outbox.send();
  }

  async #giveBack({ entry, problem }) {
    if (!this.#listOf(entry.thread)) {
      await attempt(() => this.#panel.open({ thread: entry.thread }));
    }
    const form = composerOf(this.#listOf(entry.thread)) ?? composerOf(this.#main);
    if (form?.isConnected) {
      restore(form, entry, problem);
    } else {
      showNotice(`${problem} Not sent: ${entry.text}`);
    }
  }

  /** Open threads, pins and links to messages of this channel without loading another page. */
  #followLinks() {
    document.addEventListener("click", (event) => {
      const link = event.target.closest("a[href]");
      const isPlain = !(event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey);
      const isHere = link?.origin === location.origin && [location.pathname, `/chat/c/${this.#channel}`].includes(link.pathname);
      if (!isPlain || !(isHere || link?.matches("[data-pins]"))) {
        return;
      }
      const query = Object.fromEntries(new URLSearchParams(link.search));
      const follow = (action) => {
        event.preventDefault();
        attempt(action);
      };
      if (query.m) {
        follow(() => this.#reveal(query.m));
      } else if (query.before || query.after) {
        follow(() => this.#listOf(query.thread ?? "").show(query.before ?? query.after));
      } else if (query.thread) {
        follow(() => this.#panel.open({ thread: query.thread }));
      } else if (query.pins) {
        follow(() => (this.#panel.hasPins ? this.#panel.close() : this.#panel.open({ pins: 1 })));
      }
    });
  }

  /** Show a message among its neighbours, and a reply in its thread. */
  async #reveal(id) {
    const thread = id.includes("-") ? id.split("-")[0] : "";
    if (thread) {
      await this.#main.show(thread);
      if (!this.#listOf(thread)) {
        await this.#panel.open({ thread });
      }
    } else if (getComputedStyle(this.#main.root).visibility !== "visible") {
      this.#panel.close();
    }
    const message = await this.#listOf(thread)?.show(id);
    this.#root.querySelector(".is-linked")?.classList.remove("is-linked");
    if (message) {
      message.classList.add("is-linked");
      message.focus({ preventScroll: true });
    } else {
      showNotice("This message has been deleted.");
    }
  }

  async #perform(action, message, button) {
    const { id } = message.dataset;
    const change = async (path, json) => {
      await ask(channelUrl(this.#channel, `messages/${id}/${path}`), json);
      await this.#feed.catchUp();
    };
    switch (action) {
      case "react": {
        const emoji = button.dataset.emoji ?? await pickEmoji(button);
        const isOwn = [...message.querySelectorAll('[aria-pressed="true"]')].some((each) => each.dataset.emoji === emoji);
        return emoji && change("reactions", { emoji, on: !isOwn });
      }
      case "pin":
        return change("pin", { on: !("pinned" in message.dataset) });
      case "thread":
        return this.#panel.open({ thread: id });
      case "edit":
        return this.#editor.open(message);
      case "delete":
        return this.#deletion.start(id);
      case "unread":
        return this.#reading.markUnread(id);
      case "copy":
        return copy(message.querySelector(".message-time").href);
    }
  }

  #editLast(event) {
    const isPlain = !(event.defaultPrevented || event.isComposing || event.ctrlKey || event.metaKey || event.altKey || event.shiftKey);
    const list = this.#lists.find((each) => composerOf(each)?.contains(event.target));
    if (event.key === "ArrowUp" && isPlain && list && event.target.matches("textarea") && !event.target.value) {
      const message = list.messages.findLast((each) => each.matches(".is-own:not([hidden], [data-deleted])"));
      if (message && !list.root.matches(".is-past")) {
        event.preventDefault();
        attempt(() => this.#editor.open(message));
      }
    }
  }

  /** Tell screen readers of a new message. The list itself is silent, because it also grows by old ones. */
  #announce(message) {
    const log = this.#root.querySelector("[data-announcements]");
    if (!message.matches(".is-own")) {
      const [author, text] = [".author", ".message-content"].map((part) => message.querySelector(part).textContent.trim());
      log.append(Object.assign(document.createElement("p"), { textContent: `${author}: ${text}` }));
    }
    if (log.children.length > MAX_ANNOUNCED) {
      log.firstElementChild.remove();
    }
  }
}

async function attempt(action) {
  try {
    await action();
  } catch (error) {
    showNotice(error.message);
  }
}

async function copy(link) {
  await navigator.clipboard.writeText(link);
  showNotice("Link copied");
  setTimeout(() => document.querySelector("[data-notice] span")?.textContent === "Link copied" && hideNotice(), NOTICE_MS);
}

new Timeline(document.querySelector(".timeline"));
