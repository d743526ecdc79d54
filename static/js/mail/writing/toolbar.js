// The formatting toolbar of the mail editor, with its shortcuts, link dialog and color menu. The markup is in mail/editor.html.

import { shortcutKey, useShortcutKeys } from "../../core/i18n.js";
import { find, findAll, targetOf } from "./elements.js";
import { linkTo } from "./foreign-html.js";

/** @import { Editor } from "./editor.js" */

const IS_APPLE = /Mac|iP(?:hone|ad)/.test(navigator.platform);
const CONTROL = IS_APPLE ? "Meta-" : "Ctrl-";
const KEYS = { "Shift-7": "numbers", "Shift-8": "bullets", "Shift-9": "quote", "\\": "clear" };

/** @param {Editor} editor */
function editLink(editor) {
  const dialog = /** @type {HTMLDialogElement} */ (find("#link"));
  const input = /** @type {HTMLInputElement} */ (find("input", dialog));
  const link = editor.selectedLink();
  input.value = link?.getAttribute("href")?.replace(/^mailto:/, "") ?? "";
  Object.assign(find("#remove-link"), { hidden: !link, onclick: () => dialog.close("remove") });
  find("#cancel-link").onclick = () => dialog.close();
  dialog.onclose = () => {
    if (dialog.returnValue === "set" && input.value.trim()) {
      editor.setLink(linkTo(input.value.trim()));
    } else if (dialog.returnValue) {
      editor.setLink("");
    }
    editor.focus();
  };
  dialog.returnValue = "";
  dialog.showModal();
}

/** Let the color menu, which its button opens, change the text of this editor. @param {Editor} editor */
function chooseColor(editor) {
  const menu = find("#text-colors");
  const current = editor.styleAtCursor("color");
  const { style } = document.createElement("span"); // It writes a color as the editor's spans do.
  for (const button of /** @type {HTMLButtonElement[]} */ (findAll("button", menu))) {
    style.color = button.value;
    button.setAttribute("aria-pressed", String(style.color === current));
    button.onclick = () => {
      menu.hidePopover();
      editor.setStyle("color", button.value);
    };
  }
}

/** @param {Editor} editor @param {HTMLElement} button */
async function insertEmoji(editor, button) {
  const { pickEmoji } = await import("../../chat/emoji-picker.js");
  const emoji = await pickEmoji(button);
  editor.focus();
  if (emoji) {
    editor.insertPlainText(emoji, false);
  }
}

/** The buttons that do not just switch a format. @type {Record<string, (editor: Editor, button: HTMLElement) => void>} */
const TOOLS = { link: editLink, color: chooseColor, emoji: insertEmoji };

/** Return whether a keystroke is Ctrl+K or ⌘K, also with Caps Lock or a layout such as Russian. @param {KeyboardEvent} event */
function isLinkKey(event) {
  const hasControl = IS_APPLE ? event.metaKey : event.ctrlKey;
  return hasControl && !event.altKey && !event.shiftKey && shortcutKey(event).toLowerCase() === "k";
}

/** @param {HTMLElement} toolbar @param {Editor} editor */
export function connectToolbar(toolbar, editor) {
  const size = /** @type {HTMLSelectElement} */ (find("select", toolbar));
  const buttons = [...toolbar.querySelectorAll("button")];
  for (const button of buttons) {
    button.onclick = () => (button.name in TOOLS ? TOOLS[button.name](editor, button) : editor.format(button.name));
    button.onmousedown = (event) => event.preventDefault(); // The text keeps its selection.
  }
  useShortcutKeys(editor.root.parentElement); // On its own element, Squire is the first to get each key.
  for (const [key, name] of Object.entries(KEYS)) {
    editor.setKeyHandler(CONTROL + key, (/** @type {Editor} */ _, /** @type {Event} */ event) => {
      event.preventDefault();
      editor.format(name);
    });
  }
  editor.root.addEventListener("keydown", (event) => {
    if (isLinkKey(event)) {
      event.preventDefault();
      editLink(editor);
    }
  });
  size.onchange = () => editor.setStyle("font-size", size.value);
  editor.addEventListener("pathChange", () => {
    for (const button of buttons.filter(({ name }) => !["clear", "color", "emoji"].includes(name))) {
      button.setAttribute("aria-pressed", String(editor.has(button.name)));
    }
    size.value = [...size.options].find(({ value }) => value === editor.getFontInfo().fontSize)?.value ?? "";
  });

  // The toolbar is one tab stop. The arrow keys move in it.
  const tools = findAll("select, button", toolbar);
  const setTabStop = (/** @type {HTMLElement} */ tool) => tools.forEach((each) => (each.tabIndex = each === tool ? 0 : -1));
  setTabStop(buttons[0]);
  toolbar.addEventListener("focusin", (event) => setTabStop(targetOf(event)));
  toolbar.addEventListener("keydown", (event) => {
    const right = document.dir === "rtl" ? -1 : 1;
    const step = { ArrowRight: right, ArrowLeft: -right }[event.key];
    if (step) {
      event.preventDefault();
      tools.at((tools.indexOf(targetOf(event)) + step) % tools.length)?.focus();
    }
  });
}
