// "Copy link" for files and folders.

import { showNotice } from "../notice.js";

/** Copy the lasting address with this path. If the browser refuses, show it. */
export async function copyLink(path) {
  const url = location.origin + path;
  // Only secure pages have the clipboard.
  const isCopied = await navigator.clipboard?.writeText(url).then(() => true, () => false);
  showNotice(isCopied ? "Link copied. It works for everybody who has access." : `Copy this link: ${url}`);
}
