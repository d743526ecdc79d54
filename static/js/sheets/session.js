// The editing session of a spreadsheet: keeps the page's workbook in sync with the server
// (services/files/sheets/room.py).
//
// Events beside those of `RoomClient`:
// - "workbook": build the grid from `workbook`.
// - "operations": apply those of the detail to the grid. `workbook` has them already.
// - "returned": edits could not be stored. The detail has the `reason`, and their values as `text`.
// - "notice": the detail is a sentence for the user.

import { getJson } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { newId } from "../core/ids.js";
import { Outbox } from "../core/outbox.js";
import { toBase64, toUtf8 } from "../documents/bytes.js";
import { RoomClient } from "../documents/room-client.js";
import { cellsOf, follow, textOf, withdraw } from "./pending.js";
import { Replica } from "./replica.js";

/** @typedef {import("./pending.js").Pending} Pending */

// Tells the server which operations this editor knows. A page can stay open during an upgrade.
const VERSION = 1;
const RETRY_MS = 2_000;
const RETRY_REFUSED_MS = 15_000;

export class SheetSession extends RoomClient {
  #tab = newId();
  #url;
  /** @type {Outbox<Pending>} The pending changes, by tab id. */
  #outbox;
  /** @type {Replica | null} */
  #replica = null;
  #isLoading = false;
  #continuesStep = false;
  #hasWaitingEntries = false;
  /** The key of the log state that the socket has reached. It lags behind while the changes of a closed tab are being rebased. */
  #reached = "";
  /** @type {{tab: string, id: string} | null} */
  #sending = null;

  /** @param {(route: string, query?: object) => string} url @param {string} storageKey names the user and the document */
  constructor(url, storageKey) {
    const outbox = new Outbox(`sheet:${storageKey}:`);
    super((query) => url("socket", { ...query, as: "sheet" }), outbox);
    this.#url = url;
    this.#outbox = outbox;
    this.#load();
  }

  /** The workbook including this tab's pending edits, once it has loaded. Its formula values are not recalculated. */
  get workbook() {
    return this.#replica?.workbook;
  }

  /** @override */
  get state() {
    return super.state === "saved" && this.#hasWaitingEntries ? "saving" : super.state;
  }

  /**
   * Record whether the grid shows typed entries that it has not passed to `edit` yet.
   * @param {boolean} hasEntries
   */
  setWaitingEntries(hasEntries) {
    this.#hasWaitingEntries = hasEntries;
    this.tell("state");
  }

  /** The values that the server has not confirmed, as tab-separated text. */
  get unconfirmedText() {
    return [...this.#outbox.entries.values()].map(({ changes }) => textOf(cellsOf(changes))).join("\n");
  }

  get canUndo() {
    return this.canEdit && Boolean(this.#replica?.steps.undo.some((each) => each.length));
  }

  get canRedo() {
    return this.canEdit && Boolean(this.#replica?.steps.redo.some((each) => each.length));
  }

  /**
   * Apply and send operations that the grid already shows. Calls in the same event loop task form one undo step.
   * @param {import("./workbook.js").Operation[]} operations
   */
  edit(operations) {
    if (this.#replica && operations.length) {
      this.#replica.edit(operations, this.#continuesStep);
      this.#continuesStep = true;
      setTimeout(() => this.endStep());
      this.#show({ operations: [], lost: null });
      this.#send();
    }
  }

  /** End the current undo step, so that the next edit starts a new one. */
  endStep() {
    this.#continuesStep = false;
  }

  undo() {
    this.#revert("undo");
  }

  redo() {
    this.#revert("redo");
  }

  /** @param {"undo" | "redo"} direction */
  #revert(direction) {
    if (this.#replica && this.canEdit) {
      this.#continuesStep = false;
      this.#show({ operations: this.#replica.revert(direction), lost: null });
      this.#send();
    }
  }

  async #load() {
    this.#isLoading = true;
    const loaded = await getJson(this.#url("workbook")).catch((/** @type {any} */ error) => {
      this.ending = error.status && !error.retryable ? error.message : "";
      this.tell("state");
      setTimeout(() => this.#load(), this.ending ? RETRY_REFUSED_MS : RETRY_MS);
    });
    if (loaded) {
      [this.#isLoading, this.ending] = [false, ""];
      this.#replica ??= new Replica(loaded.workbook, loaded.tip);
      this.reconnect();
      this.#show(this.#replica.reload(loaded.workbook, loaded.tip));
    }
  }

  /** @override */
  reconnect() {
    if (this.#replica) {
      super.reconnect();
    }
  }

  /** The pending changes taken over from other tabs. */
  get #adopted() {
    return [...this.#outbox.entries].filter(([tab]) => tab !== this.#tab);
  }

  /** @override */
  hello() {
    const tips = [this.#replica?.pending, ...this.#adopted.map(([, pending]) => pending)].flatMap((each) => each?.tip ?? []);
    const [{ position, key }] = tips.sort((one, other) => one.position - other.position);
    [this.#sending, this.#reached] = [null, key];
    return { tab: this.#tab, position, generation: key, version: VERSION };
  }

  /** @override @param {any} message */
  receive(message) {
    super.receive(message);
    const replica = this.#replica;
    if (replica && !this.#isLoading) {
      switch (message.type) {
        case "state":
        case "news":
          this.updatePeople(message.people);
          break;
        case "entries":
          message.entries.forEach((/** @type {any} */ entry) => this.#isLoading || this.#follow(replica, entry));
          break;
        case "expired":
          this.#lose(replica, this.#reached);
          break;
        case "refused":
          this.#giveUp(replica, message.reason);
          break;
        case "stored": // The entry with its id confirms a change.
        case "behind":
          this.#sending = null;
      }
    }
    this.#send();
  }

  /** @param {Replica} replica @param {import("./pending.js").Entry} entry */
  #follow(replica, entry) {
    this.#reached = entry.key;
    if (entry.reloads) {
      this.#lose(replica, entry.after);
      if (this.#isLoading) {
        this.tell("notice", tr("The file has changed and is being reloaded. If recent edits are missing, look in its versions and its folder."));
      }
      return;
    }
    for (const [tab, pending] of this.#adopted.filter(([, { tip }]) => tip.key === entry.after)) {
      this.#keep(tab, pending, follow(pending, entry).lost);
    }
    if (replica.pending.tip.key === entry.after) {
      this.#show(replica.receive(entry));
    }
  }

  /**
   * Handle a log state from which no operations lead on: return the adopted changes based on it to the user, and reload if this tab is at
   * that state.
   * @param {Replica} replica @param {string} key
   */
  #lose(replica, key) {
    this.#returnAdopted((each) => each === key);
    if (replica.pending.tip.key === key) {
      this.#load();
    }
  }

  /** @param {(key: string) => boolean} isLost */
  #returnAdopted(isLost) {
    for (const [tab, pending] of this.#adopted.filter(([, { tip }]) => isLost(tip.key))) {
      this.#keep(tab, pending, cellsOf(pending.changes.splice(0)));
    }
  }

  /** @param {Replica} replica @param {string} reason */
  #giveUp(replica, reason) {
    const { tab = "", id = "" } = this.#sending ?? {};
    const pending = this.#outbox.entries.get(tab);
    this.#sending = null;
    if (tab === this.#tab) {
      this.#show(replica.refuse(id), reason);
    } else if (pending) {
      this.#keep(tab, pending, cellsOf(withdraw(pending, id)), reason);
    }
  }

  /** @param {import("./replica.js").Effect} effect @param {string} [reason] */
  #show({ operations, lost }, reason) {
    if (this.#replica) {
      this.#keep(this.#tab, this.#replica.pending, lost, reason);
    }
    if (!operations) {
      this.tell("workbook");
    } else if (operations.length) {
      this.tell("operations", operations);
    }
  }

  /**
   * Save a tab's pending changes in the outbox, and emit "returned" for the `lost` cells.
   * @param {string} tab @param {Pending} pending @param {import("./pending.js").Cells | null} lost
   */
  #keep(tab, pending, lost, reason = tr("these cells were changed elsewhere at the same time")) {
    if (pending.changes.length) {
      this.#outbox.put(tab, pending);
    } else if (this.#outbox.entries.has(tab)) {
      this.#outbox.remove(tab);
    }
    if (lost) {
      this.tell("returned", { reason, text: textOf(lost) });
    }
  }

  #send() {
    if (this.isReady && !this.#isLoading && !this.#sending && this.#reached === this.#replica?.pending.tip.key) {
      this.#returnAdopted((key) => key !== this.#reached); // They are from before the restore of a backup.
      if (this.hasUnconfirmed) {
        const [[tab, { tip, changes: [change] }]] = this.#outbox.entries;
        this.#sending = { tab, id: change.id };
        const operations = change.operations.map((each) => ({ ...each, movesRows: undefined, setsFormulas: undefined }));
        this.send({ type: "update", generation: "", update: toBase64(toUtf8(JSON.stringify({ id: change.id, base: tip.position, operations }))) });
      }
    }
    this.tell("state");
  }
}
