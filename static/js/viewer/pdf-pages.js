// PDF files in the viewer, decoded by pdf.js. Only the pages near the visible ones are drawn.

import { isComposing, tr } from "../core/i18n.js";
import { AnnotationType, TextLayer } from "../../vendor/pdfjs/pdf.min.mjs";
import { openPdf } from "../pdf/opening.js";
import { PageNumber } from "./pdf-page-number.js";
import { PdfSearch, readText } from "./pdf-search.js";
import { present } from "./presenting.js";

// Browsers limit the size of a canvas.
const MAX_PIXELS = 16_000_000;
const REDRAW_MS = 150;

/** Show the file with the `url` or `data` of `source` in `stage`, and the `tools` for page numbers and the search. Throws if it is damaged. */
export async function showPdf(stage, source, tools) {
  const form = stage.querySelector("[data-pdf-password]");
  const task = openPdf(source, form);
  // The size changes when another file is shown, also while this one waits for its password.
  const leaving = new ResizeObserver(() => {
    if (!stage.isConnected) {
      leaving.disconnect();
      task.destroy();
    }
  });
  leaving.observe(stage);
  const file = await task.promise.finally(() => {
    if (form.contains(document.activeElement)) {
      stage.focus();
    }
    form.remove();
  });
  const { width, height } = (await file.getPage(1)).getViewport({ scale: 1 });
  const pages = document.createElement("div");
  pages.className = "pdf-pages";
  for (let number = 1; number <= file.numPages; number += 1) {
    const page = document.createElement("div");
    page.dataset.page = number;
    page.style.aspectRatio = `${width} / ${height}`; // until it is drawn
    pages.append(page);
  }
  stage.prepend(pages);

  const visible = new Set();
  const number = new PageNumber(tools.querySelector("[data-pdf-number]"), stage, pages.children, visible);
  const search = new PdfSearch(tools.querySelector("[data-pdf-search]"), file, pages.children, () => number.value - 1);
  tools.hidden = false;
  const presentButton = stage.parentElement.querySelector("[data-pdf-present]");
  presentButton.disabled = false;
  presentButton.addEventListener("click", async () => {
    const last = await present(file, number.value, stage.parentElement.querySelector(".presenting"));
    pages.children[last - 1].scrollIntoView();
  });
  tools.addEventListener("keydown", (event) => {
    if (event.key === "Escape" && !isComposing(event)) {
      event.preventDefault();
      search.clear();
      stage.focus();
    }
  });
  const update = async (page) => {
    const { parts, items, spans } = await draw(file, page);
    if (visible.has(page)) {
      page.replaceChildren(...parts);
      search.pageDrawn(page, items, spans);
    }
  };
  const scrolling = new IntersectionObserver(
    (changes) => {
      for (const { target, isIntersecting } of changes) {
        if (isIntersecting) {
          visible.add(target);
          update(target).catch(() => {}); // A damaged page stays empty.
        } else {
          visible.delete(target);
          target.replaceChildren();
          search.pageRemoved(target);
        }
      }
      number.update();
    },
    { root: stage, rootMargin: "100%" },
  );
  for (const page of pages.children) {
    scrolling.observe(page);
  }
  let redrawing = 0;
  const resizing = new ResizeObserver(() => {
    clearTimeout(redrawing);
    if (!stage.isConnected) {
      // Another file is shown.
      resizing.disconnect();
      scrolling.disconnect();
      return;
    }
    redrawing = setTimeout(() => visible.forEach((page) => update(page).catch(() => {})), REDRAW_MS);
  });
  resizing.observe(pages);
}

/** Return the `parts` of a page: its picture, its text, which can be selected, and its links. The `spans` show the text's `items`. */
async function draw(file, element) {
  const page = await file.getPage(Number(element.dataset.page));
  const size = page.getViewport({ scale: 1 });
  element.style.aspectRatio = `${size.width} / ${size.height}`;
  const viewport = page.getViewport({ scale: element.clientWidth / size.width });
  const density = Math.min(devicePixelRatio, Math.sqrt(MAX_PIXELS / (viewport.width * viewport.height)));

  const canvas = document.createElement("canvas");
  canvas.width = viewport.width * density;
  canvas.height = viewport.height * density;
  await page.render({ canvas, viewport: page.getViewport({ scale: viewport.scale * density }) }).promise;

  const text = document.createElement("div");
  text.className = "page-text";
  text.style.setProperty("--total-scale-factor", viewport.scale);
  const content = await readText(page);
  const layer = new TextLayer({ textContentSource: content, container: text, viewport });
  await layer.render();

  const annotations = await page.getAnnotations();
  const links = annotations.filter((each) => each.annotationType === AnnotationType.LINK && (each.url || each.dest));
  const parts = [canvas, text, ...links.map((link) => createLink(file, element, link, viewport))];
  return { parts, items: content.items, spans: layer.textDivs };
}

function createLink(file, element, { url, dest, rect }, viewport) {
  const [x1, y1] = viewport.convertToViewportPoint(rect[0], rect[1]);
  const [x2, y2] = viewport.convertToViewportPoint(rect[2], rect[3]);
  const link = document.createElement("a");
  Object.assign(link.style, {
    left: `${Math.min(x1, x2)}px`, top: `${Math.min(y1, y2)}px`, width: `${Math.abs(x2 - x1)}px`, height: `${Math.abs(y2 - y1)}px`,
  });
  if (url) {
    Object.assign(link, { href: url, target: "_blank", rel: "noopener noreferrer", ariaLabel: url });
    return link;
  }
  Object.assign(link, { href: "#", ariaLabel: tr("Go to another page") });
  link.addEventListener("click", async (event) => {
    event.preventDefault();
    const target = typeof dest === "string" ? await file.getDestination(dest) : dest;
    const index = target && (await file.getPageIndex(target[0]));
    element.parentElement.children[index]?.scrollIntoView();
  });
  return link;
}
