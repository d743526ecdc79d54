// Thumbnails of files.

/** Without the thumbnail, the icon is visible. */
function removeBroken({ target }) {
  if (target.matches?.("img.thumbnail")) {
    target.remove();
  }
}

document.addEventListener("error", removeBroken, { capture: true });
for (const target of document.querySelectorAll("img.thumbnail")) {
  if (target.complete && !target.naturalWidth) {
    removeBroken({ target });
  }
}
