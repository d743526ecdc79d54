// Viewer: shows files over a page with links to them.
//
// Links with `data-preview` lead to the page of a file (web/files/templates/preview.html). Here, that page is fetched and put into a
// dialog. Its previous and next files are those of the links, in their order. On the page of a file itself, there is no dialog.

const SWIPE_PX = 60;
// Pages of neighbours that are kept.
const MAX_PAGES = 8;

const pageViewer = document.querySelector("[data-viewer]"); // null unless this is the page of a file
const dialog = pageViewer ? null : document.createElement("dialog");
const container = dialog ?? pageViewer.parentElement;
const pages = new Map(); // address -> promise of the element with the file
let listPage = null; // document with the links to all files
let title = document.title; // of the page below the dialog
let shown = pageViewer ? location.href : ""; // address of the file

const find = (name) => container.querySelector(`[data-viewer-${name}]`);
const isOpen = () => Boolean(pageViewer || dialog.open);

// Pages of files

async function fetchPage(url) {
  const response = await fetch(url, { headers: { accept: "text/html" } });
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

async function fetchViewer(url) {
  const viewer = (await fetchPage(url)).querySelector("[data-viewer]");
  if (!viewer) {
    throw new Error("The response is another page, for example the login.");
  }
  return viewer;
}

function load(url) {
  if (!pages.has(url)) {
    const viewer = fetchViewer(url);
    viewer.catch(() => pages.delete(url));
    pages.set(url, viewer);
    if (pages.size > MAX_PAGES) {
      pages.delete(pages.keys().next().value);
    }
  }
  return pages.get(url);
}

/** Show the file at this address. */
async function show(url) {
  shown = url;
  let viewer;
  try {
    viewer = await load(url);
  } catch {
    location.assign(url);
    return;
  }
  if (shown !== url) {
    return; // Another file was chosen meanwhile.
  }
  const focused = document.activeElement?.getAttributeNames().find((name) => name.startsWith("data-viewer-"));
  container.replaceChildren(document.importNode(viewer, true));
  document.title = `${viewer.dataset.title} · PennCloud`;
  if (dialog && !dialog.open) {
    dialog.showModal();
  }
  showContent();
  (container.querySelector(`[${focused ?? "data-viewer-stage"}]:not([hidden])`) ?? find("stage")).focus();
}

async function showContent() {
  connectNeighbours().catch(() => {});
  const stage = find("stage");
  if (stage.dataset.pdf) {
    try {
      const { showPdf } = await import("./pdf-pages.js");
      await showPdf(stage, stage.dataset.pdf);
    } catch {
      stage.querySelector("[data-viewer-problem]").hidden = false;
    }
  }
}

/** Set the links to the next and previous file, and load these files if they are images. */
async function connectNeighbours() {
  const url = shown;
  listPage ??= pageViewer ? await fetchPage(find("close").href) : document;
  const links = [...listPage.querySelectorAll("a[data-preview]")];
  const index = links.findIndex((link) => link.href === url);
  if (index < 0 || url !== shown) {
    return;
  }
  // The list loads more files when its end is near.
  links[index].scrollIntoView({ block: "nearest" });
  const neighbours = { next: links[index + 1], previous: links[index - 1] };
  for (const [name, link] of Object.entries(neighbours)) {
    find(name).hidden = !link;
    find(name).href = link?.href ?? "";
  }
  for (const link of Object.values(neighbours)) {
    if (link?.dataset.preview === "image") {
      const image = (await load(link.href)).querySelector("img");
      new Image().src = image?.getAttribute("src") ?? "";
    }
  }
}

function step(name) {
  const button = find(name);
  if (!button.hidden) {
    history.replaceState(history.state, "", button.href);
    show(button.href);
  }
}

function close() {
  if (pageViewer) {
    location.assign(find("close").href);
  } else {
    history.back();
  }
}

// History: an open dialog is one step, however many files are shown in it. Other scripts use the same event, so pages load this
// one first.

addEventListener("popstate", (event) => {
  if (pageViewer) {
    location.reload(); // The page was reloaded while the dialog was open.
  } else if (event.state?.isViewer) {
    event.stopImmediatePropagation();
    show(location.href);
  } else if (dialog.open) {
    event.stopImmediatePropagation(); // The page below has not changed.
    const link = [...document.querySelectorAll("a[data-preview]")].find((each) => each.href === shown);
    shown = "";
    document.title = title;
    dialog.close();
    container.replaceChildren(); // Stops audio and video.
    pages.clear();
    link?.focus();
  }
});

// Mouse and keyboard

document.addEventListener("click", (event) => {
  if (event.defaultPrevented || event.button || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) {
    return;
  }
  const link = event.target.closest("a");
  if (!container.contains(event.target)) {
    if (link?.dataset.preview !== undefined) {
      event.preventDefault();
      title = document.title;
      history.pushState({ isViewer: true }, "", link.href);
      show(link.href);
    }
  } else if (link?.matches("[data-viewer-previous], [data-viewer-next]")) {
    event.preventDefault();
    step(link.matches("[data-viewer-next]") ? "next" : "previous");
  } else if (link?.matches("[data-viewer-close]")) {
    event.preventDefault();
    close();
  } else if (event.target.closest("[data-viewer-zoom]") || event.target.matches(".stage > img")) {
    zoom(event);
  }
});

document.addEventListener("keydown", (event) => {
  if (!isOpen() || event.ctrlKey || event.metaKey || event.altKey || event.target.matches("video, audio")) {
    return;
  }
  // A password that is being typed needs these keys. Arrows still lead past an empty field.
  if (event.target.matches("input") && event.key !== "Escape" && (event.target.value || event.key === "z")) {
    return;
  }
  const action = {
    ArrowLeft: () => step("previous"),
    ArrowRight: () => step("next"),
    Escape: pageViewer && close, // A dialog has the event `cancel`.
    z: zoom,
  }[event.key];
  const isScrolling = event.key.startsWith("Arrow") && (find("stage").matches(".zoomed") || event.target.matches(".sheet"));
  if (action && !isScrolling) {
    event.preventDefault();
    action(event);
  }
});

// Zoom: an image's own size, or twice the size that fits into the window if that is larger.

function zoom({ clientX = 0, clientY = 0, target }) {
  const stage = find("stage");
  const content = stage.querySelector(":scope > :is(img, .pdf-pages)");
  if (!content) {
    return;
  }
  const before = content.getBoundingClientRect();
  const isZoomed = stage.classList.toggle("zoomed");
  content.style.width = isZoomed ? `${Math.max((content.naturalWidth ?? 0) / devicePixelRatio, 2 * before.width)}px` : "";
  find("zoom").setAttribute("aria-pressed", String(isZoomed));
  // Keep the point below the pointer, or else the middle of the window.
  const [x, y] = target === content ? [clientX, clientY] : [innerWidth / 2, innerHeight / 2];
  const after = content.getBoundingClientRect();
  const scale = after.width / before.width;
  stage.scrollBy(after.x + (x - before.x) * scale - x, after.y + (y - before.y) * scale - y);
}

// Dragging moves a zoomed image. The click at its end does not zoom.
container.addEventListener("pointerdown", (event) => {
  const stage = event.target.closest(".stage.zoomed:not(.pdf)");
  if (!stage || event.pointerType !== "mouse" || event.button) {
    return;
  }
  let wasMoved = false;
  const move = (moved) => {
    wasMoved ||= Math.hypot(moved.clientX - event.clientX, moved.clientY - event.clientY) > 4;
    stage.scrollBy(-moved.movementX, -moved.movementY);
  };
  addEventListener("pointermove", move);
  addEventListener("pointerup", () => {
    removeEventListener("pointermove", move);
    if (wasMoved) {
      addEventListener("click", (click) => click.stopPropagation(), { capture: true, once: true });
    }
  }, { once: true });
});

// Touch: swipe to the previous or next file, or down to close. Two fingers zoom the page.

let touched = null;
container.addEventListener("touchstart", (event) => {
  const isFree = event.touches.length === 1 && visualViewport.scale === 1;
  touched = isFree && !event.target.closest(".zoomed, video, audio, pre, table") ? event.touches[0] : null;
}, { passive: true });
container.addEventListener("touchend", ({ changedTouches: [end] }) => {
  const [x, y] = touched ? [end.clientX - touched.clientX, end.clientY - touched.clientY] : [0, 0];
  if (Math.abs(x) > SWIPE_PX && Math.abs(x) > 2 * Math.abs(y)) {
    step(x < 0 ? "next" : "previous");
  } else if (y > 2 * SWIPE_PX && y > 2 * Math.abs(x) && find("stage").matches(".image, .picture")) {
    close();
  }
});

// Media that the browser cannot decode
container.addEventListener("error", ({ target }) => {
  if (target.matches(".stage > :is(img, video, audio)")) {
    replaceBroken(target);
  }
}, { capture: true });

/** Show the server's smaller picture of an image that is too large for the browser, or else tell why there is none. */
async function replaceBroken(media) {
  const { smaller } = media.dataset;
  if (smaller) {
    delete media.dataset.smaller;
    media.src = smaller;
    return;
  }
  const problem = find("problem");
  media.remove();
  problem.hidden = false;
  if (media.matches("img")) {
    const reason = await fetch(media.src, { headers: { accept: "application/json" } })
      .then((response) => response.json())
      .catch(() => ({}));
    if (reason.error) {
      problem.textContent = `${reason.error} Download it to open it with another program.`;
    }
  }
}

if (dialog) {
  dialog.className = "viewing";
  dialog.setAttribute("aria-labelledby", "viewed-name");
  dialog.addEventListener("cancel", (event) => {
    event.preventDefault();
    close();
  });
  document.body.append(dialog);
} else {
  showContent();
  // It may have failed before this script was loaded.
  const image = pageViewer.querySelector(".stage > img");
  if (image?.complete && !image.naturalWidth) {
    replaceBroken(image);
  }
}
