// Queue of uploads. A few run at a time. An upload that fails because the connection was lost or a server is down continues
// later, and the balancer chooses another server. Unfinished uploads continue on the tab's next page.

import { canMoveUploads, hasUploadsToTake, leaveUploads, takeUploads } from "../app/moving-uploads.js";
import { numberText, tr, trc, trn } from "../core/i18n.js";
import { getJson } from "../core/http.js";
import { newId } from "../core/ids.js";
import { clickedLink } from "../core/leaving.js";
import { sizeText } from "../core/sizes.js";
import { persisting } from "../core/upload.js";
import { choose } from "./dialogs.js";
import { showWarningOf } from "./name-warning.js";
import { discardFile, isResumable, storeFile } from "./storing.js";
import { keysOf, noteChange, replacementsOf, whenAnswered } from "./unanswered.js";
import { UploadFolders } from "./upload-folders.js";

const MAX_CONCURRENT = 2;
// Pauses before an upload is repeated: about an hour in all.
const PAUSES_S = [0.5, 1, 3, 10, ...Array(116).fill(30)];
// Maximum number of rows in the panel.
const MAX_ROWS = 100;
// A click leads to "beforeunload" within this time, unless it starts a download or stays on the page.
const LEAVING_MS = 1000;
// What the next page needs of an upload.
const MOVED = ["id", "file", "folder", "path", "name", "place", "problem", "state", "sent", "text", "begunWith", "answer"];

class Upload {
  /** It goes to the folder at `path` below `folder`. Without a `file`, it is an empty folder. */
  constructor({ file, name = file.name, path, problem }, folder, folders) {
    this.id = newId(); // It stays the same when the upload is repeated.
    this.file = file;
    this.folder = folder;
    this.path = path;
    this.name = name;
    this.place = [folder, ...path, name].join("/").toUpperCase();
    this.problem = problem; // why the browser cannot read it
    this.folders = folders;
    this.state = "waiting"; // sending, paused, done, failed, cancelled
    this.sent = 0;
    this.mostSent = 0; // in all attempts
    this.text = "";
    this.stopping = new AbortController();
    this.begunWith = null; // the options of a resumable upload
    this.row = null;
    this.answer = null; // what to do with the existing file of this name: { choice, version }
  }
}

export class Uploads extends EventTarget {
  constructor(root) {
    super();
    this.limit = Number(root.dataset.limit);
    this.panel = root.querySelector("[data-uploads]");
    this.title = root.querySelector("[data-uploads-title]");
    this.list = root.querySelector("[data-uploads-list]");
    this.template = document.querySelector("[data-upload-template]").content;
    this.queue = [];
    this.choiceForAll = ""; // "both", "replace" or "skip" for every further conflict
    this.asking = Promise.resolve(); // the previous dialog
    this.closeButton = root.querySelector("[data-uploads-close]");
    this.closeButton.addEventListener("click", () => this.close());
    document.getElementById("notices").prepend(this.panel);
    this.followLeaving();
    if (hasUploadsToTake()) {
      takeUploads().then((uploads) => this.adopt(uploads));
    }
  }

  /** Pass the uploads on when the page is left. Ask first, unless the next page is one of this cloud. */
  followLeaving() {
    let staysUntilMs = 0;
    const noteTarget = (url) => {
      const { origin, pathname } = new URL(url);
      const staysInCloud = origin === location.origin && pathname !== "/logout";
      staysUntilMs = staysInCloud ? performance.now() + LEAVING_MS : 0;
    };
    const passOn = () => {
      if (this.queue.length) {
        const unfinished = this.queue.filter((upload) => upload.state !== "done");
        leaveUploads(unfinished.map((upload) => Object.fromEntries(MOVED.map((name) => [name, upload[name]]))));
      }
    };
    addEventListener("click", (event) => clickedLink(event) && noteTarget(clickedLink(event).href));
    globalThis.navigation?.addEventListener("navigate", ({ destination }) => destination.sameDocument || noteTarget(destination.url));
    addEventListener("beforeunload", (event) => {
      if (performance.now() < staysUntilMs && canMoveUploads()) {
        passOn(); // A browser may end the page before a message from "pagehide" is on its way.
      } else if (this.running) {
        event.preventDefault();
      }
      staysUntilMs = 0;
    });
    addEventListener("pagehide", passOn);
  }

  /** Continue the uploads of the previous page. */
  adopt(uploads) {
    const folders = new UploadFolders();
    for (const moved of uploads) {
      const state = moved.state === "sending" ? "waiting" : moved.state;
      this.queue.push(Object.assign(new Upload({ path: [], ...moved }, moved.folder, folders), moved, { state }));
    }
    this.draw();
    this.next();
  }

  get running() {
    return this.queue.some((upload) => upload.state === "waiting" || upload.state === "sending");
  }

  /** Add what `acceptDrops` or `chosenFiles` has found to the queue. `folder` is an id. */
  add(found, folder) {
    const folders = new UploadFolders();
    for (const each of found) {
      const upload = new Upload(each, folder, folders);
      this.queue.push(upload);
      if (upload.problem) {
        this.fail(upload, upload.problem);
      } else if (upload.file?.size > this.limit) {
        this.fail(upload, tr("Larger than {size}", { size: sizeText(this.limit) }));
      }
    }
    this.draw();
    this.next();
  }

  get paused() {
    return this.queue.some((upload) => upload.state === "paused");
  }

  /** Cancel the remaining uploads, after a confirmation, and hide the panel. */
  async close() {
    if (this.running || this.paused) {
      const { value } = await choose({
        title: tr("Cancel uploads?"),
        text: tr("Files that are already uploaded are kept."),
        choices: [["", tr("Keep uploading"), "quiet"], ["stop", tr("Cancel uploads"), "danger"]],
      });
      if (value !== "stop") {
        return;
      }
    }
    for (const upload of this.queue) {
      this.cancel(upload);
    }
    this.queue = [];
    leaveUploads([]);
    this.choiceForAll = "";
    this.draw();
  }

  next() {
    const sending = this.queue.filter((upload) => upload.state === "sending");
    for (const upload of this.queue) {
      // Of two with the same name in any case, the second has to find the first one stored.
      const isRival = (other) => other.place === upload.place;
      if (upload.state === "waiting" && sending.length < MAX_CONCURRENT && !sending.some(isRival)) {
        upload.state = "sending";
        sending.push(upload);
        this.run(upload);
      }
    }
    if (!this.running) {
      this.choiceForAll = "";
    }
  }

  async run(upload) {
    upload.stopping = new AbortController();
    const { signal } = upload.stopping;
    try {
      await persisting((renew) => this.attempt(upload, signal, renew), { signal, pausesS: PAUSES_S, onWait: (error) => this.showWaiting(upload, error) });
      upload.state = "done";
      upload.text = trc("an upload", "Done");
      if (!upload.file) {
        this.cancel(upload); // Only files are counted.
      }
      this.dispatchEvent(new Event("stored"));
    } catch (error) {
      if (!signal.aborted) {
        this.fail(upload, error.message);
      }
    }
    this.draw();
    this.next();
  }

  async attempt(upload, signal, renew) {
    if (!upload.file) {
      await upload.folders.idOf(upload.folder, [...upload.path, upload.name]);
      return;
    }
    if (upload.path.length) {
      upload.folder = await upload.folders.idOf(upload.folder, upload.path);
      upload.path = [];
      this.dispatchEvent(new Event("stored"));
    }
    const ended = Promise.withResolvers();
    try {
      const options = upload.begunWith ?? await this.resolveConflict(upload, ended.promise);
      signal.throwIfAborted();
      if (options) {
        upload.begunWith = isResumable(upload.file) ? options : null;
        this.drawRow(upload);
        await storeFile(upload, options, { signal, onProgress: (sent) => this.showProgress(upload, sent, renew) });
      }
    } finally {
      ended.resolve();
    }
  }

  /** Throws if the file has been changed or deleted since it was chosen. Browsers refuse to read it then. */
  async showWaiting(upload, error) {
    upload.text = [tr("Retrying…"), error.answer?.error].filter(Boolean).join(" ");
    this.drawRow(upload);
    await upload.file?.slice(0, 1).arrayBuffer().catch(() => {
      throw new Error(tr("Changed or deleted on this device"));
    });
  }

  showProgress(upload, sent, renew) {
    if (sent > upload.mostSent) {
      upload.mostSent = sent;
      renew();
    }
    upload.sent = sent;
    upload.text = tr("{sent} of {size}", { sent: sizeText(sent), size: sizeText(upload.file.size) });
    this.drawRow(upload);
    this.drawTitle();
  }

  pause(upload) {
    upload.state = "paused";
    upload.text = tr("Paused");
    upload.stopping.abort();
    this.draw();
    this.next();
  }

  /** Continue a paused upload, or repeat a failed one. */
  resume(upload) {
    upload.state = "waiting";
    upload.text = "";
    this.draw();
    this.next();
  }

  cancel(upload) {
    if (upload.state !== "done") {
      upload.state = "cancelled";
      upload.stopping.abort();
      if (upload.begunWith) {
        discardFile(upload, upload.begunWith);
      }
    }
    this.queue = this.queue.filter((each) => each !== upload);
    upload.row?.remove();
  }

  fail(upload, text) {
    upload.state = "failed";
    upload.text = text;
  }

  /**
   * Return the request's options: none if the name is free, else what the user chose for the existing file.
   * Null if an earlier attempt has stored the file and only the response was lost.
   * The user's next changes of a replaced file wait for `attempt`.
   */
  async resolveConflict(upload, attempt) {
    const query = new URLSearchParams({ folder: upload.folder, name: upload.name, upload: upload.id });
    const url = `/file/entry?${query}`;
    await whenAnswered([upload.folder, ...keysOf(upload.folder, [{ name: upload.name }])]);
    const { entry, is_stored: isStored, is_author: isAuthor } = showWarningOf(await getJson(url));
    if (isStored) {
      return null;
    }
    if (!entry) {
      return {};
    }
    // Keep the answer when the upload is repeated, unless somebody else has changed the file to replace.
    const { answer } = upload;
    const mustAsk = !answer || (answer.choice !== "both" && answer.version !== entry.version && !isAuthor);
    const opensDialog = mustAsk && !this.choiceForAll;
    if (mustAsk) {
      // One dialog at a time, because the first answer may apply to all files.
      const asked = this.asking.then(() => this.ask(upload, entry));
      this.asking = asked.catch(() => {});
      upload.answer = { choice: await asked, version: entry.version };
    }
    if (upload.answer.choice === "skip") {
      this.cancel(upload);
      return null;
    }
    if (upload.answer.choice === "both") {
      return { keep: "both" };
    }
    noteChange(replacementsOf(upload.folder, [upload]), attempt);
    // The file can have changed while the dialog was open.
    return opensDialog ? this.resolveConflict(upload, attempt) : { replace: entry.version };
  }

  /** Ask what to do with an existing file: "both", "replace" or "skip". */
  async ask(upload, entry) {
    if (upload.state === "cancelled") {
      return "skip";
    }
    if (this.choiceForAll && !(this.choiceForAll === "replace" && entry.kind === "folder")) {
      return this.choiceForAll;
    }
    // The last choice has the focus. It must not overwrite the file.
    const choices = [["skip", tr("Skip"), "quiet"], ["both", tr("Keep both"), ""]];
    if (entry.kind === "file") {
      choices.splice(1, 0, ["replace", tr("Replace"), ""]);
    }
    const { value, forAll } = await choose({
      title: entry.kind === "file" ? tr("File already exists") : tr("Folder already exists"),
      text: tr("“{name}” already exists in this folder.", { name: upload.name }),
      choices,
      forAll: this.queue.filter((each) => each.state === "waiting" || each.state === "sending").length > 1,
    });
    const choice = value || "skip";
    if (forAll) {
      this.choiceForAll = choice;
    }
    return choice;
  }

  draw() {
    this.panel.hidden = !this.queue.length;
    // Unfinished uploads come first. Finished ones are hidden at the end, because the list of files shows them.
    const order = { sending: 0, paused: 1, failed: 1, waiting: 2, done: 3 };
    const listed = this.running
      ? [...this.queue]
      : this.queue.filter((upload) => upload.state === "paused" || upload.state === "failed");
    const shown = listed.sort((a, b) => order[a.state] - order[b.state]).slice(0, MAX_ROWS);
    for (const upload of shown) {
      this.drawRow(upload);
    }
    this.list.replaceChildren(...shown.map((upload) => upload.row));
    this.list.hidden = !shown.length;
    const close = this.running || this.paused ? tr("Cancel all uploads") : tr("Close");
    this.closeButton.setAttribute("aria-label", close);
    this.closeButton.title = close;
    this.drawTitle();
  }

  drawTitle() {
    const count = (state) => this.queue.filter((upload) => upload.state === state).length;
    const done = count("done");
    let text = trn("{count} file uploaded", "{count} files uploaded", done);
    if (this.running) {
      text = tr("Uploading… {done} of {total}", { done: numberText(done), total: numberText(this.queue.length) });
    } else if (this.paused) {
      text = tr("{done} uploaded, {paused} paused", { done: numberText(done), paused: numberText(count("paused")) });
    } else if (count("failed")) {
      text = tr("{done} uploaded, {failed} failed", { done: numberText(done), failed: numberText(count("failed")) });
    }
    if (this.title.textContent !== text) {
      this.title.textContent = text;
    }
  }

  drawRow(upload) {
    const row = (upload.row ??= this.row(upload));
    row.dataset.state = upload.state;
    row.querySelector(".upload-state").textContent = upload.text || (upload.state === "waiting" ? tr("Waiting") : "");
    const bar = row.querySelector("progress");
    bar.max = upload.file?.size || 1;
    bar.value = upload.state === "done" ? bar.max : upload.sent;
    row.querySelector("[data-retry]").hidden = upload.state !== "failed" || Boolean(upload.problem);
    row.querySelector("[data-pause]").hidden = upload.state !== "sending" || !upload.begunWith;
    row.querySelector("[data-resume]").hidden = upload.state !== "paused";
    row.querySelector("[data-cancel]").hidden = upload.state === "done";
  }

  row(upload) {
    const row = this.template.firstElementChild.cloneNode(true);
    row.querySelector("bdi").textContent = upload.name;
    row.querySelector("progress").setAttribute("aria-label", upload.name);
    for (const button of row.querySelectorAll("button")) {
      button.setAttribute("aria-label", `${button.title || button.textContent} ${upload.name}`);
    }
    row.querySelector("[data-cancel]").addEventListener("click", () => {
      this.cancel(upload);
      this.draw();
      this.next();
    });
    row.querySelector("[data-pause]").addEventListener("click", () => this.pause(upload));
    for (const button of row.querySelectorAll("[data-retry], [data-resume]")) {
      button.addEventListener("click", () => this.resume(upload));
    }
    return row;
  }
}
