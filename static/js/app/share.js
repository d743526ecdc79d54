// The page for what other apps have shared. An item leaves the browser's cache only when the server has it, or the user discards it.

import { showWarningOf } from "../files/name-warning.js";
import { pickFolder } from "../files/picker.js";
import { storeFile } from "../files/storing.js";
import { getJson } from "../core/http.js";
import { tr, trn } from "../core/i18n.js";
import { sizeText } from "../core/sizes.js";
import { forgotten } from "./privacy.js";
import { CHOSEN_CHANNEL, fileOf, removeItems, waitingItems } from "./shared-items.js";

const PREVIEW_PIXELS = 96;
const MAX_PREVIEWS = 20;

const root = document.querySelector("[data-waiting]");
const list = root.querySelector("[data-items]");
const choices = root.querySelector("[data-choices]");
const done = document.querySelector("[data-done]");
const rows = new Map(); // row -> { item, file }

function showState() {
  root.hidden = rows.size === 0;
  document.querySelector("[data-nothing]").hidden = rows.size > 0 || !done.hidden;
}

async function remove(row) {
  await removeItems([rows.get(row).item]);
  rows.delete(row);
  row.remove();
  showState();
}

async function addRow(item, file) {
  const row = document.querySelector("[data-item]").content.firstElementChild.cloneNode(true);
  row.querySelector(".text").textContent = item.name ?? (await file.text());
  row.querySelector("small").textContent = item.name ? sizeText(file.size) : tr("Text");
  row.querySelector("button").setAttribute("aria-label", item.name ? tr("Discard {name}", { name: item.name }) : tr("Discard the text"));
  row.querySelector("button").addEventListener("click", () => choices.disabled || remove(row));
  rows.set(row, { item, file });
  list.append(row);
}

async function showPreview(row, file) {
  const bitmap = await createImageBitmap(file, { resizeWidth: PREVIEW_PIXELS });
  const canvas = Object.assign(document.createElement("canvas"), { width: bitmap.width, height: bitmap.height });
  canvas.getContext("2d").drawImage(bitmap, 0, 0);
  row.querySelector(".preview").replaceChildren(canvas);
}

/** Return a name that the server accepts. Other apps do not know its rules, and a text has none. */
function nameOf({ name, title }) {
  const clean = (text) => text.replace(/[\p{Cc}/\u202a-\u202e\u2066-\u2069]+/gu, " ").trim();
  return name === undefined ? `${[...clean(title)].slice(0, 60).join("") || tr("Shared text")}.txt` : clean(name) || tr("Shared file");
}

async function upload(row, folder) {
  const { item, file } = rows.get(row);
  const name = nameOf(item);
  if (file.size > Number(root.dataset.maxBytes)) {
    throw new Error(tr("Larger than {size}", { size: sizeText(Number(root.dataset.maxBytes)) }));
  }
  const showProgress = (sent) => (row.querySelector("small").textContent = tr("{sent} of {total}", { sent: sizeText(sent), total: sizeText(file.size) }));
  // With the same id, a repetition after a lost response stores no second file.
  await storeFile({ id: item.id, file, folder, name }, { keep: "both" }, { onProgress: showProgress });
  // The file is stored, also if this fails.
  await getJson(`/file/entry?${new URLSearchParams({ folder, name, upload: item.id })}`).then(showWarningOf, () => {});
}

async function save() {
  const folder = await pickFolder({ title: tr("Save in a folder"), action: tr("Save here"), start: root.dataset.root });
  if (!folder) {
    return;
  }
  choices.disabled = true;
  let saved = 0;
  for (const row of [...rows.keys()]) {
    const problem = row.querySelector(".field-problem");
    problem.hidden = true;
    try {
      await upload(row, folder.id);
      saved += 1;
      done.firstElementChild.textContent = trn("{count} file saved in “{folder}”.", "{count} files saved in “{folder}”.", saved, { folder: folder.name });
      done.hidden = false;
      await remove(row);
    } catch (error) {
      problem.textContent = tr("Not saved. {reason}", { reason: error.message });
      problem.hidden = false;
    }
  }
  choices.disabled = false;
  if (saved) {
    const { crumbs } = await getJson(`/file/list?${new URLSearchParams({ folder: folder.id, limit: 1 })}`);
    done.querySelector("a").href = crumbs.at(-1).url;
  }
}

root.querySelector("[data-save]").addEventListener("click", save);
root.querySelector("[data-to-chat]")?.addEventListener("submit", (event) => {
  event.preventDefault();
  const [{ value, dataset }] = event.target.elements.channel.selectedOptions;
  sessionStorage.setItem(CHOSEN_CHANNEL, value);
  location.assign(dataset.url);
});
root.querySelector("[data-discard]").addEventListener("click", () => Promise.all([...rows.keys()].map(remove)));

await forgotten;
for (const item of await waitingItems()) {
  const file = await fileOf(item);
  if (file) {
    await addRow(item, file);
  }
}
showState();
for (const [row, { file }] of [...rows].filter(([, { file }]) => file.type.startsWith("image/")).slice(0, MAX_PREVIEWS)) {
  // The symbol stays for a format that the browser cannot read.
  await showPreview(row, file).catch(() => {});
}
