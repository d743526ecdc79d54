// Keeps a Yjs text equal to that of the server (services/files/documents/messages.py).
//
// After the server has begun a new generation, the editor stays with the old one until its own edits are merged.
//
// Events: "edit" (others have changed `text`; the detail is the delta), "generation" (`text` is another object), "people",
// "status", "state" (see `state`), and "refused" (the detail has the `reason`, and the `text` that could not be stored).

import { Y } from "../../vendor/editor/libraries.mjs";
import { crc32, fromBase64, toBase64, toUtf8 } from "./bytes.js";
import { Connection } from "./connection.js";
import { Outbox } from "./outbox.js";

const CURSOR_MS = 100;
const KEEP_TEXT_MS = 2_000;

export class SharedDocument extends EventTarget {
  /** The others who have the document open, by their keys. */
  people = new Map();
  /** The server's last `Status`. */
  status = null;
  /** Why the server refuses the connection, or "". */
  ending = "";
  #tab = crypto.getRandomValues(new Uint32Array(4)).join("-");
  #shown = null; // {generation, doc}
  #latest = null; // the same, for the server's generation
  #me = "";
  #isReady = false;
  #connection;
  #outbox;
  #outboxes;
  #sending = null;
  #cursor = "";
  #cursorTimer = null;

  /** `url` returns the path of the socket. `storageKey` names the user and the document. */
  constructor(url, storageKey) {
    super();
    this.#outbox = new Outbox(`${storageKey}:${this.#tab}`);
    this.#outboxes = [...Outbox.others(`${storageKey}:`), this.#outbox];
    this.#connection = new Connection(url, {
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
    return this.#outboxes.some((each) => !each.isEmpty);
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
    if (!this.#outbox.isEmpty) {
      this.#outbox.text = this.text.toString();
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
        if (this.#outbox.isEmpty && crc32(toUtf8(this.#latest.doc.getText("text").toString())) !== message.value) {
          this.#connection.send({ type: "differs" });
        }
        break;
      case "stored":
        this.#sending.remove(1);
        this.#sending = null;
        break;
      case "refused":
        this.#giveUp(this.#sending, message.reason);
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
    if (this.#shown !== this.#latest && this.#outbox.isEmpty) {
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
        this.#outbox.add(shown.generation, update);
        this.#send();
      }
    });
    this.#tell("generation");
  }

  #send() {
    if (this.#isReady && !this.#sending) {
      this.#sending = this.#outboxes.find((each) => !each.isEmpty);
      if (this.#sending) {
        this.#connection.send(this.#sending.next());
      }
    }
    this.#tell("state");
  }

  /** Later updates depend on the refused one, so the user gets the whole text back. */
  #giveUp(outbox, reason) {
    const isOwn = outbox === this.#outbox;
    this.#tell("refused", { reason, text: isOwn ? this.text.toString() : outbox.text });
    outbox.remove(Infinity);
    this.#sending = null;
    if (isOwn) {
      this.#shown.isRefused = true;
      this.#latest = null;
      this.reconnect();
    }
  }
}
