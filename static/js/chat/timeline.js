// The messages of a channel's page. This module connects the lists with the feed, the outbox and the user's actions.

import { isComposing, tr } from "../core/i18n.js";
import { isPlainClick } from "../core/navigation.js";
import { showNotice } from "../core/notice.js";
import { addTask } from "../tasks/add-task.js";
import { restore } from "./composer.js";
import { Deletion } from "./deletion.js";
import { hasDraft, readDraft, saveDraft } from "./drafts.js";
import { pickEmoji } from "./emoji-picker.js";
import { Feed } from "./feed.js";
import { focusField } from "./field-focus.js";
import { MessageChanges, noticeCloser } from "./message-changes.js";
import { MessageControls } from "./message-controls.js";
import { MessageEditor } from "./message-editor.js";
import { MessageList } from "./message-list.js";
import { outbox } from "./outbox.js";
import { savePosition, savedPosition } from "./positions.js";
import { showWhoIsTyping } from "./presence.js";
import { Reading } from "./reading.js";
import { SidePanel } from "./side-panel.js";
import { showWaiting, whenStored } from "./waiting-messages.js";

const MAX_ANNOUNCED = 5;
const NOTICE_MS = 2000;

const composerOf = (list) => list?.root.parentElement.querySelector(":scope > .message-writing form");

export class Timeline {
  #root;
  #channel;
  #navigation;
  #signal;
  #feed;
  #panel;
  #changes;
  #editor;
  #deletion;
  #main;
  #reading;
  #thread = null; // the list in the side panel
  #revealed = ""; // the id of the linked message, once it was in view

  /** `signal` aborts when `root` leaves the page. If the user `isWriting`, a linked message does not take the focus. */
  constructor(root, { navigation, signal, isWriting }) {
    const { channel, cursor } = root.dataset;
    const [lists, catchUp] = [() => this.#lists, () => this.#feed.catchUp()];
    this.#root = root;
    this.#channel = channel;
    this.#navigation = navigation;
    this.#signal = signal;
    this.#feed = new Feed(channel, cursor, signal);
    this.#panel = new SidePanel(root, channel, signal);
    this.#changes = new MessageChanges(channel, lists, catchUp, signal);
    this.#editor = new MessageEditor(channel, this.#changes);
    this.#deletion = new Deletion(channel, lists, catchUp, signal);
    this.#main = this.#adopt(root.querySelector(".message-list"), signal);
    this.#reading = "isMember" in root.dataset ? new Reading(this.#main, channel, signal) : null;
    this.#adoptThread();
    new MessageControls(root, (...what) => attempt(() => this.#perform(...what)), signal);
    this.#followFeed();
    this.#followOutbox();
    this.#followControls();
    this.#followDrafts();
    showWhoIsTyping(root.querySelector("[data-typing]"), signal);
    this.#showFirst(isWriting);
  }

  /** Whether the user has seen the newest message. */
  get isRead() {
    return Boolean(this.#reading?.isAllRead);
  }

  /** Return whether an address belongs to this channel. */
  has({ pathname }) {
    return [this.#path, `/chat/c/${this.#channel}`].includes(pathname === "/chat" ? "/chat/c/general" : pathname);
  }

  /** Show the message, thread or pins that an address of this channel names. */
  follow({ searchParams: query }) {
    if (query.get("m")) {
      attempt(() => this.#reveal(query.get("m")));
    } else if (query.get("thread") || query.get("pins")) {
      attempt(() => this.#openPanel(query.get("thread") ?? ""));
    } else {
      this.#closePanel();
      if (document.activeElement.closest("#channels") || document.activeElement === document.body) {
        focusField();
      }
    }
  }

  get #path() {
    return this.#root.closest(".channel").querySelector('[data-part="about"]').dataset.url;
  }

  #go(query = "", options = {}) {
    this.#navigation.go(this.#path + query, options);
  }

  #showFirst(isWriting) {
    const query = new URLSearchParams(location.search);
    const position = savedPosition(this.#channel, "");
    if (query.get("m")) {
      attempt(() => this.#reveal(query.get("m"), { isWriting }));
    } else if (position && !query.has("before") && !query.has("after")) {
      this.#main.show(position.id, position.offset);
    } else if (this.#root.dataset.linked) {
      this.#main.showNewest(); // The page was loaded for a position, but the user has sent a message meanwhile.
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

  #adopt(element, signal) {
    const list = new MessageList(element, this.#channel, signal);
    const save = () => savePosition(this.#channel, list);
    showWaiting(list, this.#channel, signal);
    this.#editor.resume(list);
    list.addEventListener("arrive", ({ detail }) => this.#announce(detail));
    list.addEventListener("move", () => this.#forgetLink(list));
    addEventListener("pagehide", save, { signal });
    signal.addEventListener("abort", save);
    return list;
  }

  /** Take a linked message out of the address when the user has read on. A reload would lead back to it. */
  #forgetLink({ thread, position: { visible } }) {
    const id = new URLSearchParams(location.search).get("m");
    if (id && id === this.#revealed && id.includes("-") === Boolean(thread) && visible.length && !visible.some(({ dataset }) => dataset.id === id)) {
      this.#navigation.record(this.#path + (this.#panel.thread && `?thread=${this.#panel.thread}`), { replace: true });
    }
  }

  #adoptThread() {
    const { element, signal, thread } = this.#panel;
    if (thread) {
      const position = savedPosition(this.#channel, thread);
      this.#thread = this.#adopt(element.querySelector(".message-list"), signal);
      signal.addEventListener("abort", () => { this.#thread = null; });
      if (position && !new URLSearchParams(location.search).has("m")) {
        this.#thread.show(position.id, position.offset);
      }
      new Reading(this.#thread, this.#channel, signal).look();
    }
  }

  /** Show a thread, or with "" the pins. If the thread is gone, its draft moves to the channel's field. */
  async #openPanel(thread) {
    const loaded = this.#panel.open(thread);
    this.#markDrafts();
    try {
      await loaded;
    } catch (error) {
      this.#go("", { replace: true });
      if (error.status === 404 && thread && hasDraft(this.#channel, thread) && composerOf(this.#main)) {
        restore(composerOf(this.#main), readDraft(this.#channel, thread), error.message);
        saveDraft(this.#channel, thread, { text: "", attachments: [] });
      }
      throw error;
    }
  }

  #closePanel() {
    this.#panel.close();
    this.#markDrafts();
    this.#reading?.look();
  }

  #followFeed() {
    this.#feed.addEventListener("changes", ({ detail: changes }) => {
      // The log must not keep a text that has been deleted or edited.
      changes.forEach(({ id }) => this.#log.querySelector(`[data-announced="${id}"]`)?.remove());
      this.#lists.forEach((list) => list.apply(changes));
      for (const { author } of changes.filter((each) => each.is_new)) {
        document.dispatchEvent(new CustomEvent("chat-message", { detail: { author } }));
      }
      const concernsPins = ({ id, html }) => this.#panel.element.querySelector(`[data-id="${id}"]`) || html.includes(" data-pinned");
      if (this.#panel.hasPins && changes.some(concernsPins)) {
        attempt(() => this.#panel.refreshPins());
      }
    });
    this.#feed.addEventListener("reset", () => {
      this.#log.replaceChildren();
      this.#lists.forEach((list) => list.reload());
    });
    this.#panel.addEventListener("load", () => {
      this.#adoptThread();
      // The feed has moved on while the panel was loaded.
      if (this.#feed.hasPassed(this.#panel.element.dataset.cursor)) {
        attempt(() => (this.#thread ? this.#thread.reload() : this.#panel.refreshPins()));
      }
    });
  }

  #followOutbox() {
    const listen = (type, listener) => outbox.addEventListener(type, (event) => {
      if (event.detail.entry.channel === this.#channel) {
        listener(event);
      }
    }, { signal: this.#signal });
    this.#root.addEventListener("chat-send", ({ detail: { thread } }) => {
      if (!thread) {
        this.#reading?.finish();
      }
      savePosition(this.#channel, { thread });
      this.#listOf(thread)?.showNewest();
    });
    listen("stored", ({ detail: { entry, change } }) => {
      const list = this.#listOf(entry.thread);
      // What the feed has brought can be newer.
      if (list && !list.find(change.id)) {
        list.apply([change]);
      }
    });
    listen("refused", (event) => {
      if (this.#giveBack(event.detail)) {
        event.preventDefault();
      }
    });
  }

  #giveBack({ entry, problem }) {
    if (entry.thread && entry.thread !== this.#panel.thread) {
      this.#go(`?thread=${entry.thread}`);
    }
    const form = entry.thread ? this.#panel.element?.querySelector("form.composer") : composerOf(this.#main);
    if (form) {
      restore(form, entry, problem);
    }
    return Boolean(form);
  }

  #followControls() {
    this.#root.closest(".channel").addEventListener("click", (event) => {
      const link = event.target.closest("[data-close-panel], [data-pins], .more-messages a");
      if (!link || !isPlainClick(event)) {
        return;
      }
      event.preventDefault();
      if (link.closest(".more-messages")) {
        const query = new URLSearchParams(link.search);
        this.#listOf(query.get("thread") ?? "").show(query.get("before") ?? query.get("after"));
      } else {
        this.#go(link.matches("[data-pins]") && !this.#panel.hasPins ? "?pins=1" : "");
      }
    });
    this.#root.addEventListener("keydown", (event) => this.#editLast(event));
    // On the window, so that a list of suggestions or an editor gets the key first.
    addEventListener("keydown", (event) => {
      const isFree = !event.defaultPrevented && !isComposing(event) && !document.querySelector(":popover-open, dialog[open]");
      if (event.key === "Escape" && isFree && this.#panel.element?.contains(event.target)) {
        this.#go();
      }
    }, { signal: this.#signal });
  }

  #followDrafts() {
    document.addEventListener("chat-draft", () => this.#markDrafts(), { signal: this.#signal });
    document.addEventListener("chat-shown", ({ detail }) => this.#markDrafts([detail.message]), { signal: this.#signal });
    this.#markDrafts();
  }

  /** Put a link below each message whose thread has a draft, unless that is open. */
  #markDrafts(messages = this.#main.messages) {
    for (const message of messages.filter((each) => each.closest(".message-column"))) {
      const { id } = message.dataset;
      const [mark, isWanted] = [message.querySelector(".thread-draft"), id !== this.#panel.thread && hasDraft(this.#channel, id)];
      if (!isWanted) {
        mark?.remove();
      } else if (!mark) {
        const link = document.getElementById("changed-parts").content.querySelector(".thread-draft").cloneNode(true);
        message.querySelector(".message-foot").append(Object.assign(link, { href: `/chat/c/${this.#channel}?thread=${id}` }));
      }
    }
  }

  /** Show a message among its neighbours, and a reply in its thread. */
  async #reveal(id, { isWriting = false } = {}) {
    const [thread, address] = [id.includes("-") ? id.split("-")[0] : "", location.href];
    this.#revealed = "";
    if (thread) {
      await Promise.all([this.#openPanel(thread), this.#main.show(thread)]);
    } else if (this.#panel.thread || getComputedStyle(this.#main.root).visibility !== "visible") {
      this.#closePanel();
    }
    const message = await this.#listOf(thread)?.show(id);
    if (location.href !== address) {
      return; // The user has chosen something else.
    }
    this.#root.querySelector(".is-linked")?.classList.remove("is-linked");
    if (!message) {
      showNotice(tr("This message has been deleted."));
      return;
    }
    this.#revealed = id;
    message.classList.add("is-linked");
    if (!isWriting && !(thread && document.activeElement.matches("textarea") && document.activeElement.value)) {
      message.focus({ preventScroll: true });
    }
  }

  async #perform(action, message, button) {
    const [{ id }, link] = [message.dataset, message.querySelector(".message-time")];
    switch (action) {
      case "react": {
        const emoji = button.dataset.emoji ?? await pickEmoji(message.querySelector(".message-tools") ?? message);
        return emoji && this.#changes.react(message, emoji);
      }
      case "pin":
        return this.#changes.pin(message);
      case "thread":
        return this.#go(`?thread=${(message.dataset.copyOf ?? id).split("-")[0]}`);
      case "edit":
        return this.#editor.open(message);
      case "delete":
        return this.#deletion.start(id);
      case "unread":
        return this.#reading.markUnread(id);
      case "copy":
        return copy(link.href, tr("Link copied"));
      case "copy-text":
        return copy(textOf(message), tr("Copied"));
      case "task":
        return addTask({ title: textOf(message), link: link.pathname + link.search });
      default:
        return document.dispatchEvent(new CustomEvent("chat-action", { detail: { action, message, button, channel: this.#channel } }));
    }
  }

  #editLast(event) {
    const isPlain = !(event.defaultPrevented || isComposing(event) || event.ctrlKey || event.metaKey || event.altKey || event.shiftKey);
    const list = this.#lists.find((each) => composerOf(each)?.contains(event.target));
    if (event.key === "ArrowUp" && isPlain && list && event.target.matches("textarea") && !event.target.value) {
      const message = list.messages.findLast((each) => each.matches(".is-own:not([hidden], [data-deleted])") && !each.querySelector("[data-poll]"));
      const entry = outbox.entriesOf(this.#channel).findLast(({ thread }) => thread === list.thread);
      if (list.root.matches(".is-past")) {
        return;
      }
      if (entry) {
        const signal = list.thread ? this.#panel.signal : this.#signal;
        event.preventDefault();
        this.#editor.openWaiting(list.element.querySelector(`[data-entry="${entry.id}"]`), entry.text, whenStored(list, entry.id, signal));
      } else if (message) {
        event.preventDefault();
        attempt(() => this.#editor.open(message));
      }
    }
  }

  get #log() {
    return this.#root.querySelector("[data-announcements]");
  }

  /** Tell screen readers of a new message. The list itself is silent, because it also grows by old ones. */
  #announce(message) {
    const log = this.#log;
    if (!message.matches(".is-own")) {
      const [author, text] = [".author", ".message-content"].map((part) => message.querySelector(part).textContent.trim());
      const line = Object.assign(document.createElement("p"), { textContent: `${author}: ${text}` });
      line.dataset.announced = message.dataset.id;
      log.append(line);
    }
    if (log.children.length > MAX_ANNOUNCED) {
      log.firstElementChild.remove();
    }
  }
}

/** Return the text of a message, or else the name of its first file. */
function textOf(message) {
  const file = message.querySelector(".message-files :is(bdi, .pictured)");
  return message.querySelector(".message-text").innerText || file?.title || file?.textContent || "";
}

async function attempt(action) {
  try {
    await action();
  } catch (error) {
    showNotice(error.message);
  }
}

async function copy(text, confirmation) {
  await navigator.clipboard.writeText(text);
  showNotice(confirmation);
  setTimeout(noticeCloser(), NOTICE_MS);
}
