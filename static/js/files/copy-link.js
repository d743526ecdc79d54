// "Copy link" for files and folders.

import { tr } from "../core/i18n.js";
import { showNotice } from "../core/notice.js";

/** Copy the lasting address with this path. If the browser refuses, show it. */
export async function copyLink(path) {
  const url = location.origin + path;
  // Only secure pages have the clipboard.
  const isCopied = await navigator.clipboard?.writeText(url).then(() => true, () => false);
  showNotice(isCopied ? tr("Link copied. It works for everybody who has access.") : tr("Copy this link: {url}", { url }));
}
