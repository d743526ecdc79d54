// Own messages until the server has stored them.
//
// They are in localStorage, so they outlast the page, and any page of the chat sends them. All attempts have the same id, so a
// message is stored once, also if two tabs send it.

import { userName } from "../http.js";
import { channelUrl, insist } from "./requests.js";

const PREFIX = `chat-outbox/${userName}/`;
const MAX_WAITING = 20;
// The server remembers the id of a message for longer than this.
const MAX_AGE_DAYS = 3;
// The tab in which a message was written has this long to send it alone.
const TAKE_OVER_MS = 5000;

/**
 * An entry is `{id, channel, thread, text, attachments, createdMs}`. The events have one as `detail.entry`: "stored", with the
 * `detail.change` for the lists, and "refused", with `detail.problem`. "change" follows every change of the outbox.
 */
export class Outbox extends EventTarget {
  /** Whether the last attempt has got no answer. */
  isDelayed = false;
  #channel;
  #entries = new Map(); // by id, oldest first
  #isSending = false;

  constructor(channel) {
    super();
    this.#channel = channel;
    for (const entry of load()) {
      this.#entries.set(entry.id, entry);
    }
    addEventListener("storage", ({ key, newValue }) => {
      if (key?.startsWith(PREFIX) && newValue) {
        setTimeout(() => this.#takeOver(key), TAKE_OVER_MS);
      } else if (key?.startsWith(PREFIX)) {
        this.remove(key.slice(PREFIX.length));
      }
    });
  }

  /** Send an entry of another tab if it still waits. That tab may have been closed. */
  #takeOver(key) {
    const entry = JSON.parse(localStorage.getItem(key));
    if (entry) {
      this.#entries.set(entry.id, entry);
      this.#tell("change");
      this.send();
    }
  }

  /** The entries of the page's channel. */
  get entries() {
    return [...this.#entries.values()].filter(({ channel }) => channel === this.#channel);
  }

  add({ text, attachments = [], thread = "" }) {
    const createdMs = Math.max(Date.now(), ...[...this.#entries.values()].map((each) => each.createdMs + 1));
    const entry = { id: newId(), channel: this.#channel, thread, text, attachments, createdMs };
    if (this.entries.length >= MAX_WAITING) {
      this.#tell("refused", { entry, problem: `${MAX_WAITING} messages are still waiting to be sent. Please try again later.` });
      return;
    }
    this.#entries.set(entry.id, entry);
    try {
      localStorage.setItem(PREFIX + entry.id, JSON.stringify(entry));
    } catch {
      // The storage is full. This page still sends the message.
    }
    this.#tell("change");
    this.send();
  }

  /** Drop an entry whose message is stored or refused. */
  remove(id) {
    if (this.#entries.delete(id)) {
      localStorage.removeItem(PREFIX + id);
      this.#tell("change");
    }
  }

  /** Send the entries one after the other, which keeps their order. */
  async send() {
    if (this.#isSending) {
      return;
    }
    this.#isSending = true;
    try {
      // The iterator of a Map also yields what is added meanwhile.
      for (const entry of this.#entries.values()) {
        await this.#deliver(entry);
      }
    } finally {
      this.#isSending = false;
    }
  }

  async #deliver(entry) {
    const { id, channel, thread, text, attachments, createdMs } = entry;
    if (Date.now() - createdMs > MAX_AGE_DAYS * 24 * 3600 * 1000) {
      this.#refuse(entry, "This message may not have been sent. Please check, and send it again if it is missing.");
      return;
    }
    let change;
    try {
      const message = { id, thread, text, attachments: attachments.map((each) => each.id) };
      change = await insist(channelUrl(channel, "messages"), message, () => this.#setDelayed(true));
    } catch (error) {
      // With 401 the page is loaded again, and sends the message after the login.
      if (error.status !== 401) {
        this.#refuse(entry, error.message);
      }
      return;
    } finally {
      this.#setDelayed(false);
    }
    if (channel === this.#channel && this.#entries.has(id)) {
      this.#tell("stored", { entry, change });
    }
    this.remove(id);
  }

  #refuse(entry, problem) {
    if (entry.channel !== this.#channel) {
      this.#entries.delete(entry.id); // It stays in the storage for the page of its channel.
    } else if (this.#entries.has(entry.id)) {
      this.remove(entry.id);
      this.#tell("refused", { entry, problem });
    }
  }

  #setDelayed(isDelayed) {
    if (isDelayed !== this.isDelayed) {
      this.isDelayed = isDelayed;
      this.#tell("change");
    }
  }

  #tell(type, detail) {
    this.dispatchEvent(new CustomEvent(type, { detail }));
  }
}

function load() {
  const keys = Object.keys(localStorage).filter((key) => key.startsWith(PREFIX));
  const entries = keys.map((key) => JSON.parse(localStorage.getItem(key))).filter(Boolean);
  return entries.sort((a, b) => a.createdMs - b.createdMs);
}

function newId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
