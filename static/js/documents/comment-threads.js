// Keeps the threads equal to those of the server (web/files/documents/_comments.py).

import { postJson, request } from "../core/http.js";
import { newId } from "../core/ids.js";
import { documentUrl, guestValues, isGuest } from "./place.js";

const RETRY_MS = 3_000;

// The server recognizes a guest's own comments by it.
function guestSecret() {
  const secret = guestValues.read("secret") ?? newId();
  guestValues.save("secret", secret);
  return secret;
}

export class Threads {
  /** By id: `{html, isResolved, place}`. */
  all = new Map();
  isLoaded = false;
  /** Why the last attempt to load them has failed, or "". */
  problem = "";
  #headers = isGuest ? { "x-guest-secret": guestSecret() } : {};
  #shared;
  #onChange;
  #changes = 0;
  #canEdit;
  #loading = Promise.resolve();
  #isQueued = false;
  #timer = 0;

  constructor(shared, onChange) {
    [this.#shared, this.#onChange, this.#canEdit] = [shared, onChange, shared.status.can_edit];
    shared.on("status", () => this.#refresh());
    this.#refresh();
  }

  get isAllowed() {
    return !isGuest || this.#shared.status.can_edit;
  }

  /** Send a change. Return the answer when the change is shown. Throws RequestFailed. */
  async change(action, json) {
    const answer = await postJson(documentUrl(`comments/${action}`), json, { headers: this.#headers, isRepeatable: true });
    await this.#refresh(true);
    return answer;
  }

  #refresh(isForced = false) {
    const { comments, can_edit: canEdit } = this.#shared.status;
    const isOutdated = !this.isLoaded || comments !== this.#changes || canEdit !== this.#canEdit;
    if ((isForced || isOutdated) && !this.#isQueued) {
      this.#isQueued = true;
      this.#loading = this.#loading.then(() => this.#load()).catch(reportError);
    }
    return this.#loading;
  }

  async #load() {
    const canEdit = this.#shared.status.can_edit;
    this.#isQueued = false;
    clearTimeout(this.#timer);
    try {
      // The buttons of a thread depend on the right.
      const url = documentUrl("comments", { since: canEdit === this.#canEdit ? this.#changes : 0 });
      this.#take(this.isAllowed ? await (await request(url, { headers: this.#headers })).json() : {});
      [this.#canEdit, this.isLoaded, this.problem] = [canEdit, true, ""];
    } catch (error) {
      this.problem = error.message;
      // After a lost connection, the next status repeats it.
      if (error.retryable !== false && ["saving", "saved"].includes(this.#shared.state)) {
        this.#timer = setTimeout(() => this.#refresh(true), RETRY_MS);
      }
    }
    this.#onChange();
  }

  #take({ changes = 0, generation, anchors = {}, threads = [] }) {
    for (const { id, html, passage, is_resolved: isResolved } of threads) {
      this.all.set(id, { html, isResolved, place: { passage } });
    }
    for (const [id, thread] of this.all) {
      if (Object.hasOwn(anchors, id)) {
        thread.place = { ...thread.place, generation, anchor: anchors[id] };
      } else {
        this.all.delete(id);
      }
    }
    this.#changes = changes;
  }
}
