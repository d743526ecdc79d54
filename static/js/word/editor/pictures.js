// Inserts pictures from files, the clipboard and dropping, and changes the selected one.

import { imageFilePastePlan } from "../../../vendor/word/dist/libraries.mjs";
import { numberText, tr } from "../../core/i18n.js";
import { showNotice } from "../../core/notice.js";
import { connectDialog, followEditor, isEditable, partOf } from "./context.js";
import { reasonText } from "./texts.js";

/** @typedef {import("./context.js").Context} Context */

// Every version of Word shows these.
const KEPT_TYPES = new Set(["image/png", "image/jpeg", "image/gif"]);
// Each save sends the whole file, so photos are scaled down. This is 300 dpi across the text of a page.
const MAX_SIDE_PX = 2000;
const MAX_KEPT_BYTES = 500_000;
const MAX_PICTURES = 10;
const JPEG_QUALITY = 0.9;
const PT_PER_PX = 0.75;
const TWIPS_PER_PT = 20;
const EMU_PER_CM = 360_000;
const MIN_DRAGGED_PX = 16;

/** Return a picture for the document. Rejects if the browser cannot read the file. @param {File} file */
async function readPicture(file) {
  const bitmap = await createImageBitmap(file);
  const scale = Math.min(1, MAX_SIDE_PX / Math.max(bitmap.width, bitmap.height));
  const [width, height] = [bitmap.width, bitmap.height].map((side) => Math.ceil(side * scale));
  /** @type {Blob} */
  let blob = file;
  // Drawing a JPEG applies its orientation, which Word ignores, and removes its GPS location.
  const needsRedrawing = file.type === "image/jpeg" || !KEPT_TYPES.has(file.type);
  if (scale < 1 || file.size > MAX_KEPT_BYTES || needsRedrawing) {
    const canvas = new OffscreenCanvas(width, height);
    canvas.getContext("2d")?.drawImage(bitmap, 0, 0, width, height);
    const isPhoto = /jpeg|hei[cf]/.test(file.type);
    blob = await canvas.convertToBlob({ type: isPhoto ? "image/jpeg" : "image/png", quality: JPEG_QUALITY });
  }
  bitmap.close();
  return { data: new Uint8Array(await blob.arrayBuffer()), mime: blob.type, width, height };
}

/** Return the points per pixel at which a picture fits within the margins. @param {any} page @param {{ width: number, height: number }} picture */
function fittingScale({ pageWidthTwips, pageHeightTwips, marginsTwips: margins }, { width, height }) {
  const textWidthPt = (pageWidthTwips - margins.left - margins.right) / TWIPS_PER_PT;
  const textHeightPt = (pageHeightTwips - margins.top - margins.bottom) / TWIPS_PER_PT;
  return Math.min(PT_PER_PX, textWidthPt / width, textHeightPt / height);
}

/** @param {Context} context @param {File[]} files @param {object} [at] a position, instead of the cursor */
async function insert({ engine, reflow, signal }, files, at) {
  if (files.length > MAX_PICTURES) {
    showNotice(tr("Only {limit} images can be added at once. The others were left out.", { limit: numberText(MAX_PICTURES) }));
  }
  for (const [index, file] of files.slice(0, MAX_PICTURES).entries()) {
    const picture = await readPicture(file).catch(() => null);
    if (signal.aborted) {
      return;
    }
    if (!picture) {
      showNotice(tr("“{name}” cannot be inserted. Choose a PNG, JPEG, GIF or WebP image.", { name: file.name }));
      continue;
    }
    const { data, mime, width, height } = picture;
    const scale = fittingScale(reflow.pageSetup(), picture);
    const size = { widthPoints: width * scale, heightPoints: height * scale };
    const result = await engine.executeImageCommand({ type: "insertImage", data, mime, ...size, at: index ? undefined : at });
    if (!result.ok) {
      showNotice(reasonText(result.reason));
    }
  }
}

/** Return the part of a command that resizes a picture in proportion. @param {{ widthEmu: number, heightEmu: number }} picture @param {number} factor */
const resized = ({ widthEmu, heightEmu }, factor) => ({ widthEmu: Math.round(widthEmu * factor), heightEmu: Math.round(heightEmu * factor) });

/** Draw a frame around the selected picture, with a corner for resizing. @param {Context} context */
function connectFrame(context) {
  const { engine, scroller, signal } = context;
  const frame = scroller.appendChild(Object.assign(document.createElement("div"), { className: "word-picture-frame", hidden: true }));
  const corner = frame.appendChild(document.createElement("span"));

  function place() {
    const picture = engine.getSelectedImage();
    const box = picture && scroller.querySelector(`[data-drawing-node-id="${CSS.escape(picture.id)}"]`)?.getBoundingClientRect();
    frame.hidden = !box;
    if (box) {
      const origin = scroller.getBoundingClientRect();
      corner.hidden = !picture.canResize || !isEditable(engine);
      frame.style.translate = `${box.left - origin.left - scroller.clientLeft + scroller.scrollLeft}px ${box.top - origin.top + scroller.scrollTop}px`;
      frame.style.width = `${box.width}px`;
      frame.style.height = `${box.height}px`;
    }
  }

  corner.addEventListener("pointerdown", (down) => {
    const { width, height } = frame.getBoundingClientRect();
    const dragging = new AbortController();
    /** @param {PointerEvent} event */
    const factorAt = ({ clientX }) => Math.max(width + clientX - down.clientX, MIN_DRAGGED_PX) / width;
    down.preventDefault();
    corner.setPointerCapture(down.pointerId);
    corner.addEventListener("pointermove", (event) => {
      frame.style.width = `${width * factorAt(event)}px`;
      frame.style.height = `${height * factorAt(event)}px`;
    }, dragging);
    corner.addEventListener("pointerup", (event) => {
      const picture = engine.getSelectedImage();
      if (picture && event.clientX !== down.clientX) {
        engine.exec({ type: "setImageProperties", ...resized(picture, factorAt(event)) });
      }
    }, dragging);
    corner.addEventListener("lostpointercapture", () => {
      dragging.abort();
      place();
    }, dragging);
  });
  addEventListener("resize", place, { signal });
  followEditor(context, () => requestAnimationFrame(() => signal.aborted || place()));
}

/** @param {Context} context @returns {() => void} opens the dialog of the selected picture */
function connectPictureDialog(context) {
  const { engine, tools, signal } = context;
  const dialog = partOf(tools, "[data-picture-dialog]");
  const { description, width, wrap, remove } = partOf(dialog, "form").elements;
  const close = connectDialog(context, dialog, () => {
    const picture = engine.getSelectedImage();
    const changes = {
      ...(description.value !== description.defaultValue && { description: description.value }),
      ...(picture && width.value !== width.defaultValue && resized(picture, (width.value * EMU_PER_CM) / picture.widthEmu)),
      ...(wrap.value && { wrap: wrap.value }),
    };
    if (Object.keys(changes).length) {
      engine.exec({ type: "setImageProperties", ...changes });
    }
    return true;
  });
  remove.addEventListener("click", () => {
    engine.exec({ type: "deleteImage" });
    close();
  }, { signal });
  return () => {
    const picture = engine.getSelectedImage();
    description.defaultValue = picture.description;
    width.defaultValue = Math.max(picture.widthEmu / EMU_PER_CM, 0.1).toFixed(1);
    width.form.reset();
    width.disabled = !picture.canResize;
    wrap.disabled = !picture.canChangeWrap;
    dialog.showModal();
  };
}

/** @param {Context} context @returns {() => void} changes the selected picture, or else asks for a new one */
export function connectPictures(context) {
  const { engine, scroller, tools, signal } = context;
  const input = partOf(tools, "[data-picture-file]");
  const showDialog = connectPictureDialog(context);
  connectFrame(context);
  input.addEventListener("change", () => {
    insert(context, [...input.files]);
    input.value = "";
  }, { signal });
  scroller.addEventListener("paste", (event) => {
    const plan = imageFilePastePlan(engine, event.clipboardData);
    if (plan) {
      event.preventDefault();
      event.stopPropagation();
      insert(context, [...(event.clipboardData?.files ?? [])], plan.at);
    }
  }, { signal, capture: true });
  engine.on("dragOver", (/** @type {{ event: DragEvent }} */ { event }) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
  engine.on("drop", (/** @type {{ event: DragEvent, position: object }} */ { event, position }) => {
    if (event.dataTransfer?.files.length) {
      event.preventDefault();
      insert(context, [...event.dataTransfer.files], position);
    }
  });
  scroller.addEventListener("dblclick", ({ target }) => {
    if (target instanceof HTMLImageElement && isEditable(engine) && engine.getSelectedImage()) {
      showDialog();
    }
  }, { signal });
  return () => (engine.getSelectedImage() ? showDialog() : input.click());
}
