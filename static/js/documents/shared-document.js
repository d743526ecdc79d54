// Keeps a Yjs text equal to that of the server (services/files/documents/messages.py).
//
// After the server has begun a new generation, the editor stays with the old one until its own edits are merged.
//
// Events: "edit" (others have changed `text`; the detail is the delta), "generation" (`text` is another object), "people",
// "status", "state" (see `state`), and "refused" (the detail has the `reason`, and the `text` that could not be stored).

import { Y } from "../../vendor/editor/libraries.mjs";
import { Drafts } from "../core/drafts.js";
import { newId } from "../core/ids.js";
import { Outbox } from "../core/outbox.js";
import { crc32, fromBase64, toBase64, toUtf8 } from "./bytes.js";
import { Connection } from "./connection.js";

const CURSOR_MS = 100;
const KEEP_TEXT_MS = 2_000;
// Updates are joined up to this size, which keeps them within the server's limit on insertions.
const JOINED_BYTES = 4_000;

export class SharedDocument extends EventTarget {
  /** The others who have the document open, by their keys. */
  people = new Map();
  /** The server's last `Status`. */
  status = null;
  /** Why the server refuses the connection, or "". */
  ending = "";
  #tab = newId();
  #shown = null; // {generation, doc}
  #latest = null; // the same, for the server's generation
  #me = "";
  #isReady = false;
  #connection;
  #outbox; // by tab, its unconfirmed `{generation, updates}`, in Base64
  #texts; // by tab, the whole text, in case the server cannot merge these
  #sending = null; // the tab whose oldest update is on its way
  #lastSent = "";
  #cursor = "";
  #cursorTimer = null;

  /** `url` returns the path of the socket with a query. `storageKey` names the user and the document. */
  constructor(url, storageKey) {
    super();
    this.#outbox = new Outbox(`${storageKey}:`);
    this.#outbox.stored.names().forEach((tab) => this.#outbox.takeOver(tab));
    this.#texts = new Drafts(`text:${storageKey}:`, { isText: true });
    // The editors of a document go to one process. After a refusal, that one may be full.
    this.#connection = new Connection(() => url(this.ending ? { anywhere: 1 } : {}), {
      opened: () => this.#greet(),
      received: (message) => this.#receive(message),
      closed: () => this.#disconnect(),
    });
    setInterval(() => this.#isReady || this.#keepText(), KEEP_TEXT_MS);
    document.addEventListener("visibilitychange", () => this.#keepText());
    addEventListener("pagehide", () => this.#keepText());
  }

  /** The `Y.Text`, once it has arrived. */
  get text() {
    return this.#shown?.doc.getText("text");
  }

  get generation() {
    return this.#shown?.generation;
  }

  get hasUnconfirmed() {
    return this.#outbox.entries.size > 0;
  }

  get #ownEdits() {
    return this.#outbox.entries.get(this.#tab);
  }

  get isKept() {
    return this.#outbox.isKept;
  }

  get canEdit() {
    return Boolean(this.status?.can_edit && !this.ending && !this.#shown?.isRefused);
  }

  get state() {
    if (this.ending) {
      return "ended";
    }
    if (!this.status) {
      return "connecting";
    }
    if (!this.#isReady) {
      return "offline";
    }
    return this.hasUnconfirmed ? "saving" : "saved";
  }

  on(name, listener) {
    this.addEventListener(name, ({ detail }) => listener(detail));
  }

  reconnect() {
    this.#connection.reopen();
  }

  setCursor(cursor) {
    if (cursor !== this.#cursor) {
      this.#cursor = cursor;
      if (!this.#cursorTimer) {
        this.#cursorTimer = setTimeout(() => this.#sendCursor(), CURSOR_MS);
      }
    }
  }

  #sendCursor() {
    this.#cursorTimer = null;
    this.#connection.send({ type: "cursor", cursor: this.#cursor });
  }

  #tell(name, detail) {
    this.dispatchEvent(new CustomEvent(name, { detail }));
  }

  #keepText() {
    if (this.#ownEdits) {
      this.#texts.save(this.#tab, this.text.toString());
    }
  }

  #greet() {
    const { generation, doc } = this.#latest ?? {};
    // The server may lack some of our own edits.
    const clocks = doc && Y.decodeStateVector(Y.encodeStateVector(doc));
    clocks?.delete(doc.clientID);
    this.#connection.send({ type: "hello", tab: this.#tab, generation, known: clocks && toBase64(Y.encodeStateVector(clocks)) });
    this.#sendCursor();
  }

  #disconnect() {
    this.#isReady = false;
    this.#sending = null;
    this.people.clear();
    this.#tell("people");
    this.#tell("state");
  }

  #receive(message) {
    switch (message.type) {
      case "state":
        if (this.#latest?.generation !== message.generation) {
          this.#latest = { generation: message.generation, doc: new Y.Doc() };
        }
        [this.#me, this.#isReady, this.ending] = [message.me, true, ""];
        this.people.clear();
        this.#apply([message.update], message.people);
        break;
      case "news":
        this.#apply(message.updates ?? [], message.people);
        break;
      case "status":
        this.status = message;
        this.#tell("status");
        break;
      case "checksum":
        if (!this.#ownEdits && crc32(toUtf8(this.#latest.doc.getText("text").toString())) !== message.value) {
          this.#connection.send({ type: "differs" });
        }
        break;
      case "stored":
        this.#dropUpdates(1);
        break;
      case "refused":
        this.#giveUp(message.reason);
        break;
      case "ended":
        this.ending = message.reason;
        break;
    }
    this.#send();
  }

  #apply(updates, people) {
    const { doc } = this.#latest;
    Y.transact(doc, () => updates.forEach((each) => Y.applyUpdate(doc, fromBase64(each))), this, false);
    // Not already at "stored": the merged edit is in the message after that.
    if (this.#shown !== this.#latest && !this.#ownEdits) {
      this.#show(this.#latest);
    }
    if (people) {
      for (const [key, person] of Object.entries(people)) {
        if (person && key !== this.#me) {
          this.people.set(key, person);
        } else {
          this.people.delete(key);
        }
      }
      this.#tell("people");
    }
  }

  #show(shown) {
    this.#shown?.doc.destroy();
    this.#shown = shown;
    this.text.observe((event) => event.transaction.local || this.#tell("edit", event.delta));
    shown.doc.on("update", (update, origin) => {
      if (origin !== this) {
        this.#addUpdate(shown.generation, update);
        this.#send();
      }
    });
    this.#tell("generation");
  }

  #addUpdate(generation, update) {
    const updates = this.#ownEdits?.updates ?? [];
    const last = updates.at(-1);
    const canJoin = last && last !== this.#lastSent && 0.75 * last.length + update.length <= JOINED_BYTES;
    updates.push(toBase64(canJoin ? Y.mergeUpdates([fromBase64(updates.pop()), update]) : update));
    this.#outbox.put(this.#tab, { generation, updates });
  }

  /** Remove the update that the server has answered, and with a higher `count` those after it. */
  #dropUpdates(count) {
    const edits = this.#outbox.entries.get(this.#sending);
    edits.updates.splice(0, count);
    if (edits.updates.length) {
      this.#outbox.put(this.#sending, edits);
    } else if (this.#outbox.remove(this.#sending)) {
      this.#texts.remove(this.#sending);
    }
    this.#sending = null;
  }

  #send() {
    if (this.#isReady && !this.#sending && this.hasUnconfirmed) {
      const [[tab, { generation, updates }]] = this.#outbox.entries;
      [this.#sending, this.#lastSent] = [tab, updates[0]];
      this.#connection.send({ type: "update", generation, update: updates[0] });
    }
    this.#tell("state");
  }

  /** Later updates depend on the refused one, so the user gets the whole text back. */
  #giveUp(reason) {
    const isOwn = this.#sending === this.#tab;
    this.#tell("refused", { reason, text: isOwn ? this.text.toString() : this.#texts.read(this.#sending) });
    this.#dropUpdates(Infinity);
    if (isOwn) {
      this.#shown.isRefused = true;
      this.#latest = null;
      this.reconnect();
    }
  }
}
