// The document of this page, and the addresses of its routes.

import { request, userName } from "../core/http.js";
import { keep, kept } from "./outbox.js";

export const root = document.querySelector("[data-document]");
const { document: id, link } = root.dataset;

export const isGuest = Boolean(link);
export const storageKey = `document:${isGuest ? `guest/${link}` : userName}:${id}`;

let guestName = kept("guest-name") ?? "";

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
        keep("guest-name", guestName);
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
    const upload = crypto.getRandomValues(new Uint32Array(4)).join("x");
    const response = await request(documentUrl("picture", { name: file.name ?? "", upload }), { method: "POST", body: file, isRepeatable: true });
    return (await response.json()).path;
  },
};
