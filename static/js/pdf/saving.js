// Saves a PDF file that is being filled in, and knows whether it has unsaved changes.

import { newId } from "../core/ids.js";
import { persisting, upload } from "../core/upload.js";
import { saveWithDrawings } from "./drawn-text.js";

export class PdfSaver {
  #file;
  #url;
  #etag;
  #savedHash;
  /** The last save whose outcome is unknown. @type {{ id: string, hash: string, content: Blob } | null} */
  #unconfirmed = null;

  /** @param {any} file the document of PDF.js @param {string} url @param {string} etag of the content that was loaded */
  constructor(file, url, etag) {
    this.#file = file;
    this.#url = url;
    this.#etag = etag;
    this.#savedHash = this.#hash;
  }

  get #hash() {
    return this.#file.annotationStorage.serializable.hash;
  }

  get hasChanges() {
    return this.#hash !== this.#savedHash;
  }

  /** Return the file with all changes. */
  async content() {
    return new Blob([await saveWithDrawings(this.#file)], { type: "application/pdf" });
  }

  /** Store the changes. Throws RequestFailed. */
  async save() {
    // If an earlier save has arrived after all, only its repetition tells the new ETag.
    await this.#send();
    if (this.hasChanges) {
      this.#unconfirmed = { id: newId(), hash: this.#hash, content: await this.content() };
      await this.#send();
    }
  }

  async #send() {
    if (!this.#unconfirmed) {
      return;
    }
    const { id, hash, content } = this.#unconfirmed;
    const url = `${this.#url}&${new URLSearchParams({ base: this.#etag, upload: id })}`;
    this.#etag = (await persisting(async () => (await upload(url, content)).json(), { pausesS: [0.5, 1, 3] })).etag;
    this.#savedHash = hash;
    this.#unconfirmed = null;
  }
}
