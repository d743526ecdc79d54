// Own messages until the server has stored them.
//
// They are in localStorage, so they outlast the page, and any page of the chat sends them. All attempts have the same id, so a
// message is stored once, also if two tabs send it.

import { userName } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { showNotice } from "../core/notice.js";
import { channelUrl, insist } from "./requests.js";

const PREFIX = `chat-outbox/${userName}/`;
const MAX_WAITING = 20;
// The server remembers the id of a message for longer than this.
const MAX_AGE_DAYS = 3;
// The tab in which a message was written has this long to send it alone.
const TAKE_OVER_MS = 5000;

/**
 * An entry is `{id, channel, thread, text, attachments, alsoToChannel, createdMs}`. The events have one as `detail.entry`:
 * "stored", with the `detail.change` for the lists, and "refused", with `detail.problem`, which the listener that gives the text
 * back to the user cancels. "change" follows every change of the outbox.
 */
class Outbox extends EventTarget {
  /** Whether the last attempt has got no answer. */
  isDelayed = false;
  #entries = new Map(); // by id, oldest first
  #isSending = false;
  #refused = new Set(); // ids
  #written = new WeakSet(); // the entries that were added on this page

  constructor() {
    super();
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

  entriesOf(channel) {
    return [...this.#entries.values()].filter((entry) => entry.channel === channel);
  }

  /** Send the stored entries. One that was refused gets another attempt only when its `channel` is open. */
  resume(channel) {
    const isDue = (entry) => !this.#entries.has(entry.id) && (entry.channel === channel || !this.#refused.has(entry.id));
    for (const entry of load().filter(isDue)) {
      this.#entries.set(entry.id, entry);
    }
    this.#tell("change");
    this.send();
  }

  add({ channel, text, attachments = [], thread = "", alsoToChannel = false }) {
    const createdMs = Math.max(Date.now(), ...[...this.#entries.values()].map((each) => each.createdMs + 1));
    const entry = { id: newId(), channel, thread, text, attachments, alsoToChannel, createdMs };
    this.#written.add(entry);
    if (this.entriesOf(channel).length >= MAX_WAITING) {
      const problem = tr("{limit} messages are still waiting to be sent. Please try again later.", { limit: MAX_WAITING });
      if (this.#tell("refused", { entry, problem })) {
        showNotice(tr("{problem} Not sent: {text}", { problem, text }));
      }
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
    const { id, channel, thread, text, attachments, alsoToChannel, createdMs } = entry;
    if (Date.now() - createdMs > MAX_AGE_DAYS * 24 * 3600 * 1000) {
      this.#refuse(entry, tr("This message may not have been sent. Please check, and send it again if it is missing."));
      return;
    }
    let change;
    try {
      const message = { id, thread, text, attachments: attachments.map((each) => each.id), also_to_channel: alsoToChannel || undefined };
      change = await insist(channelUrl(channel, "messages"), message, { onFailure: () => this.#setDelayed(true) });
    } catch (error) {
      // With 401 the page is loaded again, and sends the message after the login.
      if (error.status !== 401) {
        this.#refuse(entry, error.message);
      }
      return;
    } finally {
      this.#setDelayed(false);
    }
    if (this.#entries.has(id)) {
      this.#tell("stored", { entry, change });
    }
    this.remove(id);
  }

  #refuse(entry, problem) {
    if (!this.#entries.has(entry.id)) {
      return;
    }
    if (!this.#tell("refused", { entry, problem })) {
      this.remove(entry.id);
      return;
    }
    this.#entries.delete(entry.id); // It stays in the storage until its channel is open.
    this.#refused.add(entry.id);
    if (this.#written.has(entry)) {
      showNotice(tr("{problem} Not sent: {text}", { problem, text: entry.text }));
    }
  }

  #setDelayed(isDelayed) {
    if (isDelayed !== this.isDelayed) {
      this.isDelayed = isDelayed;
      this.#tell("change");
    }
  }

  #tell(type, detail) {
    return this.dispatchEvent(new CustomEvent(type, { detail, cancelable: true }));
  }
}

export const outbox = new Outbox();

function load() {
  const keys = Object.keys(localStorage).filter((key) => key.startsWith(PREFIX));
  const entries = keys.map((key) => JSON.parse(localStorage.getItem(key))).filter(Boolean);
  return entries.sort((a, b) => a.createdMs - b.createdMs);
}

function newId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
