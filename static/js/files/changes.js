// Changes of files and folders. The list shows them at once, and `z` undoes them.
//
// The methods take entries and the id of their folder, which need not be shown any more.

import { numberText, tr, trc, trn } from "../core/i18n.js";
import { postJson } from "../core/http.js";
import { act, afterActions, allAnswered, hideNotice, showNotice } from "../core/notice.js";
import * as texts from "./change-texts.js";
import { askName, choose } from "./dialogs.js";
import { entryOf } from "./listing.js";
import { showStar } from "./row-buttons.js";
import { showWarningOf } from "./name-warning.js";
import { followTransfers } from "./transfers.js";
import { isChanging, keysOf, noteChange, replacementsOf, whenAnswered } from "./unanswered.js";

// Entries in one request: few enough to show progress. The server accepts up to 500.
const BATCH = 100;
// A request for so few entries is small enough to outlast the page.
const MAX_KEPT_ALIVE = 10;
const MAX_REFUSALS = 5;

const itemsOf = (entries) => entries.map(({ name, version }) => ({ name, version }));
const anyVersion = (entries) => entries.map(({ name }) => ({ name, version: "" }));
// A row can be older than the user's last change of its entry, which is no conflict.
const post = (url, json, count) => postJson(url, { ...json, accepts_own: true }, { keepalive: count <= MAX_KEPT_ALIVE }).then(showWarningOf);

/** Return the shared folder or team folder that contains a folder, or "" for the user's own. */
const shareOf = (folderId) => folderId.slice(0, folderId.indexOf(":") + 1);

function* batches(list, size = BATCH) {
  for (let start = 0; start < list.length; start += size) {
    yield [list.slice(start, start + size), start];
  }
}

async function pickFolder(options) {
  return (await import("./picker.js")).pickFolder(options);
}

export class Changes {
  #listing;
  #page;
  // Those that the server has not answered, by folder and new name. `isFollowed` tells whether another action waits for `entry`.
  #renamings = new Map();

  /** `page` has `showProblem(text)` and `showProgress(text)`. */
  constructor(listing, page) {
    this.#listing = listing;
    this.#page = page;
  }

  delete(entries, folder) {
    // Folders that others share have ids with a colon. Before it, that of a team folder ends with "team".
    const others = folder.includes("team:") ? texts.trashedForTeam : texts.trashedForOwner;
    this.#takeAway(entries, folder, {
      text: folder.includes(":") ? others : texts.trashed,
      send: () => this.#send("/file/delete", entries, { folder }),
      undo: ({ trashIds }) => restore(trashIds),
    });
  }

  async askToMove(entries, folder) {
    const without = new Set(entries.map((entry) => entry.id));
    const warning = (id) => (shareOf(id) === shareOf(folder) ? "" : tr("Files that move to another owner lose their shares and links."));
    const target = await pickFolder({ title: texts.moveTitle(entries), action: tr("Move here"), start: folder, without, refused: folder, warning });
    if (target) {
      await this.move(entries, folder, target);
    }
  }

  /** `target` is { id, name }. */
  async move(entries, folder, target) {
    if (shareOf(target.id) === shareOf(folder) || await acceptsEndings(entries, folder, target)) {
      this.#takeAway(entries, folder, {
        keys: keysOf(target.id, entries),
        text: (some) => texts.moved(some, target.name),
        send: () => this.#send("/file/move", entries, { folder, target: target.id }),
        undo: ({ done }) => this.#send("/file/move", anyVersion(done), { folder: target.id, target: folder }),
      });
    }
  }

  async askToCopy(entries, folder) {
    const without = new Set(entries.map((entry) => entry.id).filter(Boolean));
    const target = await pickFolder({ title: texts.copyTitle(entries), action: tr("Copy here"), start: folder, without });
    if (target) {
      showNotice(texts.copying(entries, target.name));
      this.#listing.clearSelection();
      try {
        // One at a time, because large files take a while.
        const copying = afterActions(() => this.#send("/file/copy", entries, { folder, target: target.id }, 1));
        const { done, isRunning } = await this.#listing.hold(copying);
        showNotice(isRunning ? tr("This continues if you close the page.") : texts.copied(done, target.name));
      } catch (error) {
        showNotice(tr("That did not work. {reason}", { reason: error.message }));
      }
    }
  }

  /** Return the entries as the server has them when those that are being renamed have their names, and uploads have replaced them. */
  async confirmed(entries, folder) {
    const renamed = entries.map((entry) => {
      const renaming = this.#renamings.get(`${folder}/${entry.name}`);
      return renaming ? Object.assign(renaming, { isFollowed: true }).entry : entry;
    });
    const uploads = replacementsOf(folder, entries);
    if (isChanging(uploads)) {
      this.#page.showProgress(tr("Waiting"));
      await whenAnswered(uploads);
      this.#page.showProgress("");
    }
    return Promise.all(renamed);
  }

  /** Ask for a new name. If the server refuses it, ask again: `refused` then has that `value` and the `problem`. */
  async rename(entry, folder, refused = {}) {
    const stored = this.confirmed([entry], folder).then(([each]) => each);
    const name = await askName({
      title: tr("Rename"), label: tr("New name for “{name}”", { name: entry.name }), value: entry.name, action: tr("Rename"), ...refused,
      act: (typed) => {
        if (typed !== entry.name) {
          if (this.#listing.rowsOf(folder, [{ name: typed }]).length) {
            throw new Error(tr("“{name}” already exists here.", { name: typed }));
          }
          const renamed = this.#setName(stored, folder, entry.name, typed);
          const undo = () => this.#setName(renamed.then((each) => ({ ...each, version: "" })), folder, typed, entry.name);
          showNotice(tr("“{name}” renamed to “{newName}”", { name: entry.name, newName: typed }), undo);
        }
        return typed;
      },
    });
    if (!this.#listing.table.contains(document.activeElement)) {
      this.#listing.focus(this.#listing.find(name ?? entry.name));
    }
  }

  /** Give the row `shown` another name, and then the entry, which `stored` promises. Return the entry afterwards. */
  #setName(stored, folder, shown, name) {
    const key = `${folder}/${name}`;
    let renamed = {};
    let problem = "";
    const isAgreed = this.#act(keysOf(folder, [{ name: shown }, { name }]), {
      apply: () => this.#listing.showName(folder, shown, name),
      revert: () => this.#listing.showName(folder, name, shown),
      send: async () => {
        const old = await stored;
        try {
          const { entry } = await post("/file/rename", { folder, name: old.name, version: old.version, new_name: name }, 1);
          renamed = { ...entry, version: String(entry.version) };
          this.#listing.replace(folder, name, entry);
        } catch (error) {
          problem = error.message;
          throw error;
        }
      },
    });
    const renaming = { isFollowed: false, entry: isAgreed.then(async () => ({ ...(await stored), ...renamed })) };
    this.#renamings.set(key, renaming);
    renaming.entry.then((entry) => {
      if (this.#renamings.get(key) === renaming) {
        this.#renamings.delete(key);
      }
      const [row] = this.#listing.rowsOf(folder, [entry]);
      if (problem && row && !renaming.isFollowed && !document.querySelector("dialog[open]")) {
        hideNotice();
        this.rename(entryOf(row), folder, { value: name, problem });
      }
    });
    return renaming.entry;
  }

  /** Give the entries a star, or remove the stars if all have one. */
  star(entries, folder) {
    const isAdding = entries.some((entry) => !entry.isStarred);
    const changed = entries.filter((entry) => entry.isStarred !== isAdding);
    const show = (isStarred) => this.#listing.rowsOf(folder, changed).forEach((row) => showStar(row, isStarred));
    const send = async (isStarred) => {
      for (const [some] of batches(changed)) {
        await post(isStarred ? "/file/star" : "/file/unstar", { folder, items: anyVersion(some) }, some.length);
      }
    };
    this.#act([], {
      text: isAdding ? texts.starred(changed) : texts.unstarred(changed),
      apply: () => show(isAdding),
      revert: () => show(!isAdding),
      send: () => send(isAdding),
      undo: () => send(!isAdding),
    });
  }

  /** Like `act`. While the server lags behind the list, that is not reloaded, and requests about `keys` wait. */
  #act(keys, { apply, revert, ...action }) {
    const held = (change) => () => {
      this.#listing.hold(noteChange(keys, allAnswered()));
      change();
    };
    return act({ ...action, apply: held(apply), revert: held(revert) });
  }

  #takeAway(entries, folder, { keys: arrivals = [], text, send, undo }) {
    const keys = [...keysOf(folder, entries), ...arrivals];
    let putBack;
    this.#act(keys, {
      text: text(entries),
      apply: () => (putBack = this.#listing.remove(folder, entries)),
      revert: () => putBack(),
      undo,
      send: async () => {
        const answer = await send();
        if (answer.isRunning) {
          showNotice(tr("This continues if you close the page."));
        } else if (answer.done.length < entries.length) {
          showNotice(text(answer.done), () => this.#act(keys, { apply() {}, revert() {}, send: () => undo(answer) }));
        }
        return answer;
      },
    });
  }

  /** Send some entries at a time. Return those that are `done`, their `trashIds`, and whether one `isRunning`. Throws if all are refused. */
  async #send(url, entries, options, size) {
    const [refused, trashIds] = [[], []];
    let isRunning = false;
    try {
      for (const [some, start] of batches(entries, size)) {
        this.#page.showProgress(start ? tr("{done} of {total} done…", { done: numberText(start), total: numberText(entries.length) }) : "");
        const answer = await post(url, { ...options, items: itemsOf(some) }, some.length);
        refused.push(...answer.refused);
        trashIds.push(...answer.trash_ids);
        if (answer.running) {
          isRunning = true;
          followTransfers();
        }
      }
    } finally {
      this.#page.showProgress("");
    }
    const names = new Set(refused.map((each) => each.name));
    const done = entries.filter((entry) => !names.has(entry.name));
    const rest = refused.length > MAX_REFUSALS ? ` ${trn("And {count} more.", "And {count} more.", refused.length - MAX_REFUSALS)}` : "";
    const reasons = refused.slice(0, MAX_REFUSALS).map((each) => each.error).join(" ") + rest;
    if (!done.length) {
      throw new Error(reasons);
    }
    if (refused.length) {
      this.#page.showProblem(tr("{done} of {total} done. {reasons}", { done: numberText(done.length), total: numberText(entries.length), reasons }));
    }
    return { done, trashIds, isRunning };
  }
}

async function restore(trashIds) {
  for (const [ids] of batches(trashIds)) {
    const { refused } = await post("/file/trash/restore", { ids }, ids.length);
    if (refused.length) {
      throw new Error(refused[0].error);
    }
  }
}

/** Name the shares and links that a move would end, which no undo brings back, and those that then apply. Return whether to move. */
async function acceptsEndings(entries, folder, target) {
  const endings = [];
  let sources = [];
  await whenAnswered(keysOf(folder, entries));
  for (const [some] of batches(entries)) {
    const preview = await postJson("/file/endings", { folder, target: target.id, items: itemsOf(some) });
    endings.push(...preview.would_end);
    sources = preview.would_apply ?? sources;
  }
  if (!endings.length) {
    return true;
  }
  const listed = (title, lines) => (lines.length ? [title, ...lines.map((each) => `• ${each}`)] : []);
  const { value } = await choose({
    title: texts.moveQuestion(entries, target.name),
    text: [
      ...listed(tr("The files will have a new owner, so these will be removed:"), endings),
      ...listed(tr("In the new folder, these give access:"), sources),
    ].join("\n"),
    choices: [["", tr("Cancel"), "quiet"], ["move", trc("verb", "Move"), "primary"]],
  });
  return value === "move";
}
