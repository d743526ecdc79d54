// Sends a file to the server: a small one with a single request, a large one with the protocol tus, which continues an
// interrupted upload where it stopped. That is possible for some days, also after the page was closed.
//
// Both classes have the same methods. `send` can be called again after an error or `stop`.

import { tr } from "../core/i18n.js";
import "../../vendor/tus-js-client/tus.min.js";

import { csrf, RequestFailed, sendWatched, UPLOAD_STALLED_MS, userName, watchStall } from "../core/http.js";

const RESUMABLE_BYTES = 16 * 1024 * 1024;

/**
 * Return the transfer of a file to `folder`. `options` tell what to do if the name exists, see resolveConflict() in uploads.js.
 * `onProgress` is called with the number of bytes that have been sent.
 */
export function createTransfer(upload, options, onProgress) {
  return upload.file.size < RESUMABLE_BYTES
    ? new SimpleTransfer(upload, options, onProgress)
    : new ResumableTransfer(upload, options, onProgress);
}

function modifiedS(file) {
  return Math.round(file.lastModified / 1000);
}

class SimpleTransfer {
  isResumable = false;

  constructor({ id, file, folder, name }, options, onProgress) {
    this.file = file;
    const query = { folder, name, size: file.size, modified: modifiedS(file), upload: id, ...options };
    this.url = `/file/content?${new URLSearchParams(query)}`;
    this.onProgress = onProgress;
  }

  /** Resolves when the file is stored. Rejects with RequestFailed. */
  send() {
    return new Promise((resolve, reject) => {
      const request = new XMLHttpRequest();
      this.request = request;
      request.open("PUT", this.url);
      request.setRequestHeader("x-csrf-token", csrf);
      request.setRequestHeader("accept", "application/json");
      request.setRequestHeader("content-type", "application/octet-stream");
      request.upload.onprogress = (event) => this.onProgress(event.loaded);
      request.onload = () => (request.status < 300 ? resolve() : reject(errorOf(request)));
      request.onerror = () => reject(new RequestFailed(0, tr("The connection was lost.")));
      request.onabort = () => reject(new RequestFailed(499, tr("Cancelled")));
      sendWatched(request, this.file);
    });
  }

  stop() {
    this.request?.abort();
  }

  /** Stop, and delete what is stored. */
  cancel() {
    this.stop();
  }
}

class ResumableTransfer {
  isResumable = true;

  constructor({ file, folder, name }, { replace }, onProgress) {
    const metadata = { filename: name, folder, modified: modifiedS(file), ...(replace && { replace }) };
    this.client = new globalThis.tus.Upload(file, {
      endpoint: new URL("/files/tus", location.href).href,
      headers: { "x-csrf-token": csrf, accept: "application/json" },
      metadata,
      // If the same file is chosen again for the same purpose, its upload continues.
      fingerprint: async () => JSON.stringify([userName, metadata, file.size]),
      removeFingerprintOnSuccess: true,
      retryDelays: null, // The caller repeats `send`.
      onProgress: (sent) => {
        this.stall.progress();
        onProgress(sent);
      },
      onAfterResponse: checkResponse,
      onSuccess: () => this.settle.resolve(),
      onError: (error) => this.settle.reject(error.causingError ?? error),
    });
  }

  async send() {
    if (!this.client.url) {
      const previous = await this.client.findPreviousUploads();
      if (previous.length) {
        this.client.resumeFromPreviousUpload(previous.at(-1));
      }
    }
    const stall = watchStall(() => this.stop(new RequestFailed(0, tr("The connection was lost."))), UPLOAD_STALLED_MS);
    this.stall = stall;
    try {
      await new Promise((resolve, reject) => {
        this.settle = { resolve, reject };
        this.client.start();
      });
    } catch (error) {
      throw error instanceof RequestFailed ? error : new RequestFailed(0, tr("The connection was lost."));
    } finally {
      stall.end();
    }
  }

  stop(error = new RequestFailed(499, tr("Cancelled"))) {
    this.client.abort();
    this.settle?.reject(error);
  }

  cancel() {
    this.stop();
    // If this fails, the server deletes the data some days later.
    this.client.abort(true).catch(() => {});
  }
}

/** Throw RequestFailed, except for an upload that has expired: then the library starts a new one. */
function checkResponse(request, response) {
  const status = response.getStatus();
  if (status < 400 || (status === 404 && request.getMethod() === "HEAD")) {
    return;
  }
  // An earlier request is still being processed.
  const isBusy = status === 409 || status === 423;
  throw isBusy ? new RequestFailed(503, tr("The server is busy.")) : errorOf(response.getUnderlyingObject());
}

function errorOf(request) {
  let message = tr("The server responded with status {status}.", { status: request.status });
  if (request.status === 401) {
    message = tr("You are no longer logged in.");
  } else {
    try {
      message = JSON.parse(request.responseText).error;
    } catch {
      // The response is not JSON.
    }
  }
  return new RequestFailed(request.status, message);
}
