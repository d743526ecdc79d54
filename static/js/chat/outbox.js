// Own messages until the server has stored them.
//
// Any page of the chat sends them. All attempts have the same id, so a message is stored once, also if two tabs send it.

import { userName } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { newId } from "../core/ids.js";
import { showNotice } from "../core/notice.js";
import { Outbox } from "../core/outbox.js";
import { channelUrl, insist } from "./requests.js";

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
class ChatOutbox extends EventTarget {
  /** Whether the last attempt has got no answer. */
  isDelayed = false;
  #outbox = new Outbox(`chat-outbox/${userName}/`);
  #entries = this.#outbox.entries;
  #isSending = false;
  #refused = new Set(); // ids
  #written = new WeakSet(); // the entries that were added on this page

  constructor() {
    super();
    const { stored } = this.#outbox;
    stored.onChange((id) => (stored.read(id) ? setTimeout(() => this.#takeOver(id), TAKE_OVER_MS) : this.remove(id)));
  }

  /** Send an entry of another tab if it still waits. That tab may have been closed. */
  #takeOver(id) {
    this.#outbox.takeOver(id);
    this.#tell("change");
    this.send();
  }

  entriesOf(channel) {
    return [...this.#entries.values()].filter((entry) => entry.channel === channel);
  }

  /** Send the stored entries. One that was refused gets another attempt only when its `channel` is open. */
  resume(channel) {
    const found = this.#outbox.stored.names().map((id) => this.#outbox.stored.read(id));
    const isDue = (entry) => entry && (entry.channel === channel || !this.#refused.has(entry.id));
    for (const entry of found.filter(isDue).sort((a, b) => a.createdMs - b.createdMs)) {
      this.#outbox.takeOver(entry.id);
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
    this.#outbox.put(entry.id, entry);
    this.#tell("change");
    this.send();
  }

  /** Drop an entry whose message is stored or refused. */
  remove(id) {
    if (this.#entries.has(id)) {
      this.#outbox.remove(id);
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

export const outbox = new ChatOutbox();
