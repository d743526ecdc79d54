// Suggests recipients while a name or address is typed, takes pasted lists, and checks the recipients afterwards.

import { postForm, request } from "./http.js";

const DELAY_MS = 100;

/** Return where the address at the end of `text` begins. Commas within quotes do not separate addresses. */
function lastAddress(text) {
  const before = text.match(/^(?:"(?:[^"\\]|\\.)*"|[^",;])*[,;]/);
  return before ? before[0].length + lastAddress(text.slice(before[0].length)) : 0;
}

/** Show suggestions for `input` in `list`, an empty listbox. */
export function suggestRecipients(input, list) {
  let timer = 0;
  let latest = 0; // number of the latest request
  let selected = -1;

  function select(index) {
    selected = index;
    [...list.children].forEach((option, at) => option.setAttribute("aria-selected", String(at === index)));
    const option = list.children[index];
    if (option) {
      input.setAttribute("aria-activedescendant", option.id);
      option.scrollIntoView({ block: "nearest" });
    } else {
      input.removeAttribute("aria-activedescendant");
    }
  }

  function close() {
    clearTimeout(timer);
    latest += 1;
    list.replaceChildren();
    open(false);
  }

  function open(isOpen) {
    list.hidden = !isOpen;
    input.setAttribute("aria-expanded", String(isOpen));
    select(-1);
  }

  async function load(text) {
    latest += 1;
    const number = latest;
    let html = "";
    try {
      html = await (await request(`/mail/recipients?q=${encodeURIComponent(text)}`)).text();
    } catch {
      // Addresses can be typed without suggestions.
    }
    if (number !== latest) {
      return;
    }
    list.replaceChildren(...new DOMParser().parseFromString(html, "text/html").querySelectorAll("li"));
    open(list.children.length > 0);
    // An address that is typed in full is not replaced by a similar one.
    select(text.includes("@") ? -1 : 0);
  }

  function accept(option) {
    const caret = input.selectionStart;
    const start = lastAddress(input.value.slice(0, caret));
    const before = input.value.slice(0, start).trimEnd();
    const text = `${before}${before && " "}${option.dataset.value}, `;
    input.value = text + input.value.slice(caret).trimStart();
    input.setSelectionRange(text.length, text.length);
    input.dispatchEvent(new Event("input", { bubbles: true }));
    close();
  }

  input.addEventListener("input", () => {
    clearTimeout(timer);
    const text = input.value.slice(0, input.selectionStart);
    const typed = text.slice(lastAddress(text)).trim();
    if (typed) {
      timer = setTimeout(load, DELAY_MS, typed);
    } else {
      close();
    }
  });
  input.addEventListener("blur", close);
  input.addEventListener("keydown", (event) => {
    const count = list.children.length;
    if (!count || event.ctrlKey || event.metaKey) {
      return;
    }
    if (event.key === "ArrowDown" || event.key === "ArrowUp") {
      event.preventDefault();
      select((selected + (event.key === "ArrowDown" ? 1 : count + (selected < 0 ? 0 : -1))) % count);
    } else if (event.key === "Escape") {
      close();
    } else if ((event.key === "Enter" || event.key === "Tab") && selected >= 0 && !event.shiftKey) {
      event.preventDefault();
      accept(list.children[selected]);
    }
  });
  // Keeps the focus in the field.
  list.addEventListener("mousedown", (event) => {
    event.preventDefault();
    const option = event.target.closest("li");
    if (option) {
      accept(option);
    }
  });
}

const checkOnServer = (text) => postForm("/mail/recipients/check", new URLSearchParams({ addresses: text }));

/**
 * Keep the lines of a pasted list apart, which an input would join. The server reads a semicolon like a line break, and returns
 * the list in a tidy form. `mayChange` tells whether the field can still be changed then.
 */
export function acceptPastedLists(input, mayChange) {
  async function insert(event, pasted) {
    const lines = pasted.split(/[\n\r\v\f\x85\u2028\u2029]+/).filter((line) => line.trim());
    const isList = lines.length > 1 || pasted.trim().includes("\t");
    if (input.readOnly || !(isList || pasted.includes("@"))) {
      return;
    }
    event.preventDefault();
    const before = input.value.slice(0, input.selectionStart);
    const after = input.value.slice(input.selectionEnd);
    // Addresses that are already there stay apart, too.
    const start = /@[^\s,;]+\s*$/.test(before) ? ", " : "";
    const end = /^[^,;]+@/.test(after) ? ", " : "";
    // Unlike setting the value, this can be undone.
    document.execCommand("insertText", false, start + lines.join("; ") + end);
    if (!isList) {
      return;
    }
    const typed = input.value;
    const { text } = await checkOnServer(typed).catch(() => ({}));
    if (text && input.value === typed && mayChange()) {
      if (document.activeElement === input) {
        input.select();
        document.execCommand("insertText", false, `${text}, `);
      } else {
        input.value = text;
      }
    }
  }
  input.addEventListener("paste", (event) => insert(event, event.clipboardData.getData("text/plain")));
  input.addEventListener("drop", (event) => {
    const dropped = event.dataTransfer.getData("text/plain");
    if (/[\n\r]/.test(dropped.trim())) {
      input.focus();
      input.setSelectionRange(input.value.length, input.value.length);
      insert(event, dropped);
    }
  });
}

/**
 * Show in `problem` what is wrong with the addresses when the user leaves the field. Return a function that checks them now,
 * and returns a promise.
 */
export function checkRecipients(input, problem) {
  let checked = ""; // text that was checked last
  let latest = Promise.resolve();
  function check() {
    const text = input.value.trim();
    if (text !== checked) {
      checked = text;
      latest = checkText(text);
    }
    return latest;
  }
  async function checkText(text) {
    try {
      const { problems } = await checkOnServer(text);
      if (text === checked) {
        show(problems);
      }
    } catch {
      checked = ""; // The addresses are checked again when the message is sent.
    }
  }
  function show(problems) {
    problem.textContent = problems.join(" ");
    problem.hidden = !problems.length;
    input.setAttribute("aria-invalid", String(problems.length > 0));
  }
  input.addEventListener("blur", check);
  input.addEventListener("input", () => {
    checked = "";
    show([]);
  });
  return check;
}
