// Tabs with a fake editor, whose content is a text, and a server that follows the rules of services/files/word.

import { Session } from "../../../static/js/word/session.js";
import { Unsaved } from "../../../static/js/word/unsaved.js";

const TICK_MS = 250;
const LOCK_MS = 60_000;
const encode = (text) => new TextEncoder().encode(text);
const decode = (bytes) => new TextDecoder().decode(bytes);
const turn = () => new Promise((resolve) => setImmediate(resolve));

export const failure = (status) => Object.assign(new Error(`status ${status}`), { status, retryable: status === 0 });

/** A StoredSaves on a Map that outlasts a tab. Writing fails while the Map has the property `isFull`. */
export function storedIn(storage) {
  const labels = new Map([...storage].map(([key, { name, sequence }]) => [key, { name, sequence }]));
  return {
    labels: { names: () => [...storage.keys()], read: (key) => labels.get(key), save: (key, label) => labels.set(key, label) },
    read: async (key) => storage.get(key),
    async write(key, save) {
      if (storage.isFull) {
        return false;
      }
      storage.set(key, save);
      labels.set(key, { name: save.name, sequence: save.sequence });
      return true;
    },
    remove(key, sequence) {
      if (storage.get(key)?.sequence <= sequence) {
        storage.delete(key);
        labels.delete(key);
      }
    },
  };
}

export class Cloud {
  now = 0;
  text = "old";
  isTyped = false;
  /** The conflict copy of each session. */
  copies = new Map();
  saveCount = 0;
  inspection = { read_only_reason: "", can_override: false };
  damage = null;
  /** The id of a loss that each save has. */
  lossId = "";
  lastSave = null;
  tabs = [];
  #lock = null;
  #sessions = new Map();
  #announced = "";

  get lock() {
    return this.#lock?.expires > this.now ? this.#lock : null;
  }

  replace(text) {
    Object.assign(this, { text, isTyped: false });
  }

  state(tab) {
    const { lock } = this;
    const waiting = lock?.waiting ? { is_this: lock.waiting === tab, is_own: lock.waiting.user === tab.user } : null;
    const described = lock && { holder: lock.tab === tab ? "this" : "tab", name: lock.tab.user, waiting };
    return { name: "a.docx", etag: this.text, is_typed: this.isTyped, can_edit: tab.canEdit, lock: described };
  }

  changeLock(tab, action) {
    const { lock } = this;
    const expires = this.now + LOCK_MS;
    if (action === "release") {
      if (lock?.tab === tab) {
        this.#lock = lock.waiting && { tab: lock.waiting, expires };
      }
    } else if (!lock || lock.tab === tab) {
      this.#lock = { ...lock, tab, expires };
    } else if (action === "ask" && (!lock.waiting || lock.tab.user === tab.user)) {
      lock.waiting = tab;
    }
    return this.state(tab);
  }

  save(save) {
    const { tab, session, sequence, base, bytes, acceptedLoss } = save;
    this.lastSave = save;
    if (this.lossId && acceptedLoss !== this.lossId) {
      throw Object.assign(failure(409), { answer: { loss_id: this.lossId } });
    }
    const last = this.#sessions.get(session);
    if (last?.sequence >= sequence) {
      return { ...last, etag: "" };
    }
    const text = decode(bytes);
    const isLocked = this.lock && this.lock.tab.id !== tab;
    const isConflict = isLocked || last?.outcome === "copy" || this.text !== (last?.digest ?? base);
    if (isConflict) {
      this.copies.set(session, text);
    } else {
      Object.assign(this, { text, isTyped: true });
    }
    this.saveCount++;
    const receipt = { sequence, digest: text, etag: isConflict ? "" : text, outcome: isConflict ? "copy" : "saved", damage: this.damage };
    this.#sessions.set(session, receipt);
    return receipt;
  }

  async open(user, storage = new Map()) {
    const tab = new Tab(this, user, storage);
    this.tabs.push(tab);
    await this.pass(TICK_MS);
    return tab;
  }

  close(tab) {
    this.tabs = this.tabs.filter((each) => each !== tab);
  }

  async pass(durationMs) {
    for (const end = this.now + durationMs; this.now < end; this.now += TICK_MS) {
      const news = [this.text, this.lock?.tab.id, this.lock?.waiting?.id].join();
      for (const tab of this.tabs) {
        if (news !== this.#announced && !tab.refusal) {
          tab.session.refresh();
        }
        tab.session.tick();
      }
      this.#announced = news;
      await turn();
    }
  }
}

class Tab {
  text = "";
  isReadOnly = true;
  loads = 0;
  deletedLetters = 0;
  canEdit = true;
  /** The error of each request, and that of each save. */
  refusal = null;
  saveRefusal = null;
  /** It is awaited before and after the server acts, and can throw. */
  travel = () => {};
  /** @type {Promise<void> | undefined} Unless a save is urgent, the editor waits for this. */
  slowSerialization;

  constructor(cloud, user, storage) {
    Object.assign(this, { user, storage, id: `${user} ${cloud.now}` });
    const call = (act) => async (argument) => {
      await this.travel("request");
      if (this.refusal) {
        throw this.refusal;
      }
      const result = act(argument);
      await this.travel("response");
      return result;
    };
    const raise = (error) => {
      throw error;
    };
    const server = {
      state: call(() => cloud.state(this)),
      changeLock: call((action) => cloud.changeLock(this, action)),
      inspection: call(() => (cloud.text === "junk" ? raise(failure(422)) : { ...cloud.inspection, etag: cloud.text, digest: cloud.text })),
      content: call((etag) => (etag === cloud.text ? encode(etag) : raise(failure(412)))),
      save: call((save) => (this.saveRefusal ? raise(this.saveRefusal) : cloud.save(save))),
    };
    this.session = new Session({
      tab: this.id,
      server,
      unsaved: new Unsaved(storedIn(storage)),
      createEditor: (bytes, onEdit) => this.#createEditor(bytes, onEdit),
      onChange() {},
      now: () => cloud.now,
      pollMs: () => 30_000,
    });
  }

  async #createEditor(bytes, onEdit) {
    this.onEdit = onEdit;
    const editor = {
      save: async (isUrgent) => {
        const content = encode(this.text);
        await (isUrgent ? undefined : this.slowSerialization);
        return content;
      },
      deletedLetters: () => this.deletedLetters,
      restoredCharacters: () => 0,
      load: async (loaded) => Object.assign(this, { text: decode(loaded), loads: this.loads + 1 }),
      setReadOnly: (isReadOnly) => Object.assign(this, { isReadOnly }),
    };
    await editor.load(bytes);
    return editor;
  }

  /** Return whether the editor has taken the word. */
  type(word) {
    if (this.isReadOnly) {
      return false;
    }
    this.text += ` ${word}`;
    this.onEdit();
    return true;
  }
}
