// The text of the message that is written: in an editor with formatting, or in a text area.

import { Editor } from "./editor.js";
import { postForm } from "../core/http.js";
import { mailUrl } from "./place.js";

const form = document.getElementById("compose");
const area = form.elements.text;
const root = document.getElementById("editor");
const convertButton = document.getElementById("convert");
const toolbar = document.getElementById("formatting");
const linkDialog = document.getElementById("link");

const images = new Map(); // images in the text by name: { file, url, key }. `key` is "" until the draft contains the image
let editor = null; // exists after the first text with formatting
let unformatted = null; // { html, text, items } when the formatting was removed. `items` are the images, as attachments
let changed = () => {};
let attach = () => [];
let showProblem = () => {};

const isPlain = () => form.classList.contains("plain");

/**
 * Call `onChange` when the text is changed by a button, and `onProblem` with an error message. `attachFiles` attaches files and
 * returns their items in the list.
 */
export function connectText(onChange, attachFiles, onProblem) {
  changed = onChange;
  attach = attachFiles;
  showProblem = onProblem;
}

export function focusText() {
  (isPlain() ? area : editor).focus();
}

export function textLength() {
  return isPlain() ? area.value.length : editor.value().length;
}

function usedImages() {
  return isPlain() ? [] : editor.usedImages();
}

/** Return names and files of the images in the text that the draft does not contain yet. */
export function newImages() {
  return usedImages().flatMap((name) => {
    const { file, key } = images.get(name);
    return key || !file ? [] : [[name, file]];
  });
}

/** Refer to images that the draft now contains. `keys` are by name. */
export function setStoredImages(keys) {
  for (const [name, key] of Object.entries(keys)) {
    images.get(name).key = key;
  }
}

/** Insert images at the cursor. Return the other files, or all if this is impossible. */
export function insertImages(files, target) {
  return !isPlain() && root.contains(target) ? editor.insertImages(files) : [...files];
}

/** A draft keeps only the images in its text. The others can return, by Undo or Paste, and are then sent again. */
function forgetKeysOfUnusedImages() {
  const used = usedImages();
  for (const [name, image] of images) {
    if (image.file && !used.includes(name)) {
      image.key = "";
    }
  }
}

form.addEventListener("formdata", ({ formData }) => {
  forgetKeysOfUnusedImages();
  if (isPlain()) {
    return;
  }
  formData.delete("text");
  formData.append("html", editor.value());
  for (const name of usedImages()) {
    const { key } = images.get(name);
    if (key) {
      formData.append("keep", key);
    }
  }
});

// -- formatting -----------------------------------------------------------------------------------

function openEditor(html) {
  if (!editor) {
    editor = new Editor(root, images);
    editor.addEventListener("input", () => changed());
    editor.addEventListener("pathChange", showFormats);
    editor.setKeyHandler(`${editor.control}k`, (_, event) => {
      event.preventDefault();
      editLink();
    });
  }
  form.classList.remove("plain");
  editor.setHTML(html);
  // Quoted mail with colours of its own expects a white page, also in the dark theme.
  root.classList.toggle("light", root.querySelector('[color], [bgcolor], [style*="color"]') !== null);
}

function showFormats() {
  for (const button of toolbar.querySelectorAll("button")) {
    if (button.name !== "clear") {
      button.setAttribute("aria-pressed", String(editor.has(button.name)));
    }
  }
  const { fontSize = "" } = editor.getFontInfo();
  const select = toolbar.querySelector("select");
  select.value = [...select.options].some((option) => option.value === fontSize) ? fontSize : "";
}

function editLink() {
  const link = editor.selectedLink();
  const input = linkDialog.querySelector("input");
  input.value = link?.getAttribute("href").replace(/^mailto:/, "") ?? "";
  document.getElementById("remove-link").hidden = !link;
  linkDialog.returnValue = "";
  linkDialog.showModal();
}

/** Input methods write wide signs. In the path of an address, they can be meant. */
const withNarrowSigns = (address) => address.replace(/^(?:\w+[:：]\/\/)?[^/?#]*/, (start) => start.normalize("NFKC").replaceAll("。", "."));

linkDialog.addEventListener("close", () => {
  const url = withNarrowSigns(linkDialog.querySelector("input").value.trim());
  if (linkDialog.returnValue === "set" && url) {
    editor.setLink(url);
  } else if (linkDialog.returnValue) {
    editor.removeLink();
  }
  editor.focus();
});
document.getElementById("remove-link").addEventListener("click", () => linkDialog.close("remove"));
document.getElementById("cancel-link").addEventListener("click", () => linkDialog.close());

toolbar.addEventListener("click", (event) => {
  const name = event.target.closest("button")?.name;
  if (name === "link") {
    editLink();
  } else if (name) {
    editor.format(name);
  }
});
toolbar.querySelector("select").addEventListener("change", ({ target }) => editor.setSize(target.value));
// The text keeps its selection.
toolbar.addEventListener("mousedown", (event) => {
  if (event.target.closest("button")) {
    event.preventDefault();
  }
});

// The toolbar is one tab stop. The arrow keys move in it.
const tools = [...toolbar.children];
function setTabStop(tool) {
  for (const each of tools) {
    each.tabIndex = each === tool ? 0 : -1;
  }
}
setTabStop(tools[1]);
toolbar.addEventListener("focusin", ({ target }) => setTabStop(target));
toolbar.addEventListener("keydown", (event) => {
  const right = document.dir === "rtl" ? -1 : 1;
  const step = { ArrowRight: right, ArrowLeft: -right }[event.key];
  if (step) {
    event.preventDefault();
    tools[(tools.indexOf(document.activeElement) + step + tools.length) % tools.length].focus();
  }
});

/** Convert the text in the form. Return it before and after the conversion. */
async function convert() {
  const current = () => (isPlain() ? area.value : editor.value());
  for (;;) {
    const before = current();
    const { text } = await postForm(`${mailUrl}/convert`, new FormData(form));
    if (current() === before) {
      return { before, text };
    }
    // The user has written more meanwhile.
  }
}

convertButton.addEventListener("click", async () => {
  const wasPlain = isPlain();
  convertButton.disabled = true;
  let before;
  let text;
  try {
    ({ before, text } = await convert());
  } catch (error) {
    showProblem(error.message);
    return;
  } finally {
    convertButton.disabled = false;
  }
  if (!wasPlain) {
    // The images become attachments, but not those of a quoted message.
    const names = form.elements.kind.value === "reply" ? [] : usedImages().filter((name) => images.get(name).file);
    const items = attach(names.map((name) => fileOf(images.get(name).file)));
    unformatted = { html: before, text, items };
    area.value = text;
    form.classList.add("plain");
    area.focus();
  } else if (unformatted?.text === before) {
    // The text was not changed since, so it gets its formatting back.
    openEditor(unformatted.html);
    for (const item of unformatted.items) {
      item.querySelector("button").click();
    }
    editor.focus();
  } else {
    openEditor(text);
    editor.focus();
  }
  convertButton.setAttribute("aria-pressed", String(!wasPlain));
  changed();
});

const fileOf = (image) => new File([image], `image.${image.type.split("/")[1]}`, { type: image.type });

// -- the text when the page is opened -------------------------------------------------------------

/** Load an image, because its address changes when the draft is saved again. */
async function loadImage(name, url) {
  const response = await fetch(url);
  if (response.ok) {
    const image = images.get(name);
    image.file = await response.blob();
    image.url = URL.createObjectURL(image.file);
    editor?.showImages();
  }
}

for (const item of document.querySelectorAll("#images li")) {
  const { name, url } = item.dataset;
  images.set(name, { file: null, url: "", key: item.firstElementChild.value });
  loadImage(name, url).catch(() => {}); // The message is sent with it, but the editor does not show it.
}
document.getElementById("images").remove();

if (!isPlain()) {
  openEditor(document.getElementById("html").value);
  if (frameElement) {
    editor.moveCursorToStart();
  } else if (document.activeElement === document.body) {
    editor.moveCursorToStart().focus();
  }
} else if (frameElement) {
  area.setSelectionRange(0, 0);
}
