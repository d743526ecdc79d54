// The reader's position in a channel: marks what was seen as read, and places the "new" line.

import { Drafts } from "../core/drafts.js";
import { sessionName } from "../core/http.js";
import { clearSeen } from "../notifications/notifications.js";
import { ask, channelUrl } from "./requests.js";

// The pause after a request doubles while a conversation goes on, so that a message does not cost a write for each reader.
// Nothing waits for it when the user turns to something else.
const MIN_PAUSE_MS = 5000;
const MAX_PAUSE_MS = 120_000;
const BEFORE_ALL = "0000000000000000";
// The server can have rendered a channel before it has stored the position at which the user has left it.
const STORED_AFTER_MS = 30_000;

const justSeen = new Drafts(`chat-seen/${sessionName}/`, { isPerTab: true }); // channel -> { id, atMs }

export class Reading {
  #list;
  #channel;
  #signal;
  #button;
  #seen; // the id of the newest message that was in view
  #stored; // the position that was sent to the server
  #confirmed; // the position for which it has answered
  #request = null; // the last one
  #pause = null; // the timer
  #pauseMs = MIN_PAUSE_MS;
  #pausedUntilMs = -Infinity;
  #hasSeenLine = false;

  /** `list` is the list of the channel, or of a thread. Only the first has a line. `signal` aborts when it leaves the page. */
  constructor(list, channel, signal) {
    const { read = "", unread } = list.root.dataset;
    this.#list = list;
    this.#channel = channel;
    this.#seen = this.#stored = this.#confirmed = read;
    this.#signal = signal;
    const look = () => this.look();
    list.addEventListener("move", look, { signal });
    document.addEventListener("visibilitychange", look, { signal });
    document.addEventListener("news", look, { signal });
    for (const type of ["blur", "beforeunload", "pagehide"]) {
      addEventListener(type, () => this.#leave(), { signal });
    }
    signal.addEventListener("abort", () => this.#end());
    if (!list.thread) {
      const { id, atMs } = justSeen.read(channel) ?? {};
      this.#seen = id > read && Date.now() - atMs < STORED_AFTER_MS ? id : read;
      const isAllSeen = this.#seen > read && this.#seen === list.messages.at(-1)?.dataset.id;
      this.#keepLine(Number(unread) > 0 && !isAllSeen ? this.#seen : null);
    }
  }

  /** Whether the user has seen the newest message. */
  get isAllRead() {
    return !this.#isHeld && !this.#list.root.matches(".is-past") && this.#seen >= (this.#list.messages.at(-1)?.dataset.id ?? "");
  }

  #end() {
    this.#leave();
    clearTimeout(this.#pause);
  }

  #leave() {
    if (this.#seen > this.#stored) {
      this.#store();
    }
    if (this.#seen > this.#confirmed) {
      this.#noteForNextPage();
    }
  }

  #noteForNextPage() {
    if (!this.#list.thread && !this.#isHeld) {
      justSeen.save(this.#channel, { id: this.#seen, atMs: Date.now() });
    }
  }

  #keepLine(readUpTo) {
    const list = this.#list;
    this.#button = list.root.querySelector("[data-first-unread]");
    this.#button.addEventListener("click", async () => {
      await list.show(list.readUpTo || BEFORE_ALL);
      list.firstUnread?.focus();
    });
    list.addEventListener("arrive", ({ detail: message }) => this.#arrive(message));
    document.addEventListener("chat-counts", ({ detail: { channels } }) => {
      // Read on another device
      if (document.hidden && !this.#isHeld && list.readUpTo !== null && channels[this.#channel]?.unread === 0) {
        this.#seen = this.#stored = list.messages.at(-1)?.dataset.id ?? this.#seen;
        this.#setLine(null);
      }
    }, { signal: this.#signal });
    list.readUpTo = readUpTo;
    list.change(() => {});
  }

  /** Mark the messages up to the last visible one as read. */
  look() {
    const list = this.#list;
    const { visible } = list.position;
    if (this.#isInSight && !this.#isHeld && visible.at(-1)?.dataset.id > this.#seen) {
      this.#seen = visible.at(-1).dataset.id;
    }
    // The position is stored later, and a notification can arrive after it.
    if (this.#isInSight) {
      clearSeen((key) => visible.some(({ dataset }) => `${key}/`.startsWith(`chat/${this.#channel}/${dataset.id}/`)));
    }
    if (this.#button) {
      this.#hasSeenLine ||= this.#isInSight && visible.includes(list.firstUnread);
      const isAbove = list.readUpTo !== null && visible[0]?.dataset.id > list.readUpTo && visible[0] !== list.firstUnread;
      this.#button.hidden = this.#hasSeenLine || !isAbove;
    }
    // A phone ends a hidden page without another event.
    if (this.#seen > this.#stored && (this.#pause === null || document.hidden)) {
      this.#store();
    }
  }

  /** Make a message the first unread one. It stays so until the user writes or opens the channel again. */
  async markUnread(id) {
    this.#isHeld = true;
    this.#seen = this.#stored;
    justSeen.remove(this.#channel);
    await this.#request;
    try {
      const { read } = await ask(channelUrl(this.#channel, "unread"), { message: id });
      this.#seen = this.#stored = this.#confirmed = read;
      this.#setLine(read);
    } catch (error) {
      this.#isHeld = false;
      throw error;
    }
  }

  /** The user has written a message, and so has read the others. */
  finish() {
    this.#isHeld = false;
    this.#setLine(null);
  }

  // The user has marked a message as unread. The list of channels shows the count only then.
  get #isHeld() {
    return this.#list.root.matches("[data-held] .message-column *");
  }

  set #isHeld(isHeld) {
    this.#list.root.closest(".timeline")?.toggleAttribute("data-held", isHeld);
  }

  // On a phone, a thread covers the channel.
  get #isInSight() {
    return !document.hidden && this.#list.root.isConnected && getComputedStyle(this.#list.root).visibility === "visible";
  }

  // The list is in the middle of a change, and draws the line afterwards.
  #arrive(message) {
    const list = this.#list;
    const previous = list.messages.at(-1)?.dataset.id ?? "";
    if (message.matches(".is-own")) {
      this.#isHeld = false;
      list.readUpTo = null;
    } else if (!(this.#isInSight && list.isAtNewest) && (list.readUpTo === null || (this.#hasSeenLine && this.#seen >= previous))) {
      list.readUpTo = this.#seen;
      this.#hasSeenLine = false;
    }
  }

  #setLine(readUpTo) {
    this.#hasSeenLine = false;
    this.#list.change(() => {
      this.#list.readUpTo = readUpTo;
    });
  }

  async #store() {
    const [message, before] = [this.#seen, this.#stored];
    this.#stored = message;
    const wasQuiet = performance.now() > this.#pausedUntilMs + MAX_PAUSE_MS;
    this.#pauseFor(wasQuiet ? MIN_PAUSE_MS : Math.min(2 * this.#pauseMs, MAX_PAUSE_MS));
    this.#request = ask(channelUrl(this.#channel, "read"), { message, thread: this.#list.thread }, { keepalive: true })
      .then(() => true, (error) => !error.retryable);
    const isAnswered = await this.#request;
    if (isAnswered && !this.#signal.aborted) {
      this.#confirmed = message;
      this.#noteForNextPage();
    } else if (!isAnswered && this.#stored === message && !this.#signal.aborted) {
      this.#stored = before;
      this.#pauseFor(MIN_PAUSE_MS);
    }
  }

  #pauseFor(pauseMs) {
    clearTimeout(this.#pause);
    this.#pauseMs = pauseMs;
    this.#pausedUntilMs = performance.now() + pauseMs;
    this.#pause = setTimeout(() => {
      this.#pause = null;
      this.look();
    }, pauseMs);
  }
}
