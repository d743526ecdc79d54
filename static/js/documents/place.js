// The document of this page, and the addresses of its routes.

import { Drafts } from "../core/drafts.js";
import { userName } from "../core/http.js";
import { newId } from "../core/ids.js";
import { persisting, upload } from "../core/upload.js";

export const root = document.querySelector("[data-document]");
const { document: id, link } = root.dataset;

export const isGuest = Boolean(link);
export const storageKey = `document:${isGuest ? `guest/${link}` : userName}:${id}`;

export const guestValues = new Drafts("guest-", { isText: true });
let guestName = guestValues.read("name") ?? "";

/** Return the address of a route of the document, such as "socket". */
export function documentUrl(route, query = {}) {
  return `/file/document/${id}/${route}?${new URLSearchParams({ ...(isGuest ? { link, guest: guestName } : { user: userName }), ...query })}`;
}

/** Let a guest give a name. `onChange` is called when `documentUrl` has it. */
export function askForName(onChange) {
  const field = root.querySelector("[data-guest-name]");
  if (field) {
    field.value = guestName;
    field.addEventListener("change", () => {
      if (field.reportValidity()) {
        guestName = field.value;
        guestValues.save("name", guestName);
        onChange();
      }
    });
  }
}

/** The files beside the document. Paths are relative, and encoded as in Markdown. */
export const files = {
  url: (path) => documentUrl("picture", { path }),
  link: (path) => documentUrl("link", { path }),
  async store(file) {
    const url = documentUrl("picture", { name: file.name ?? "", upload: newId() });
    const response = await persisting(() => upload(url, file));
    return (await response.json()).path;
  },
};
