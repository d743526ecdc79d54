// The view of tasks: adding one, and ticking one off.

import { postForm, repeating } from "../core/http.js";
import { isComposing, tr } from "../core/i18n.js";
import { expected, perform } from "./changes.js";

const ADDED = "added-task:"; // begins the keys of new tasks in `expected`
const form = document.getElementById("new-task");
const list = () => document.getElementById("task-list");
const urlOf = (row) => row.querySelector("a").getAttribute("href");

/** Show the expected changes in the list. */
export function drawTasks() {
  for (const row of list().querySelectorAll("li")) {
    const box = row.querySelector("[data-tick]");
    const task = expected.get(urlOf(row));
    row.hidden = task === null;
    box.checked = task?.isDone ?? box.defaultChecked;
    if (task?.title) {
      row.querySelector(".title").textContent = task.title;
    }
  }
  const added = [...expected].filter(([key, task]) => key.startsWith(ADDED) && task).map(([, { title }]) => {
    const row = document.getElementById("added-task").content.firstElementChild.cloneNode(true);
    row.querySelector(".title").textContent = title;
    return row;
  });
  document.getElementById("added-tasks").replaceChildren(...added);
}

/** Give the focus to a neighbour of a row that is about to go. */
function passFocus(row) {
  const boxes = [...list().querySelectorAll("li:not([hidden]) [data-tick]:enabled")];
  const position = boxes.findIndex((box) => row.contains(box));
  (boxes[position + 1] ?? boxes[position - 1] ?? document.querySelector("#tasks [aria-current]")).focus();
}

function tick(box) {
  const row = box.closest("li");
  const body = new URLSearchParams(new FormData(box.form));
  const isDone = box.checked;
  if (isDone === box.defaultChecked) {
    box.checked = !isDone; // It repeats, and its next date is on the way.
    return;
  }
  const stays = isDone && body.get("at");
  if (!stays) {
    passFocus(row);
  }
  perform({
    effects: [[urlOf(row), { isDone: !isDone }, stays ? { isDone } : null]],
    send: () => postForm(box.form.action, body),
    text: isDone ? tr("Task done") : tr("Task reopened"),
    canUndo: true,
  });
}

async function add() {
  const { title, due_date: due } = form.elements;
  const nonce = crypto.getRandomValues(new Uint32Array(4)).join("-");
  const body = new URLSearchParams(new FormData(form));
  body.set("nonce", nonce); // All attempts have the same.
  title.value = due.value = "";
  title.focus();
  const isAdded = await perform({
    effects: [[ADDED + nonce, null, { title: body.get("title") }]],
    send: () => repeating(() => postForm(form.action, body)),
    text: tr("Task added"),
    canUndo: true,
  });
  if (!isAdded && !title.value) {
    [title.value, due.value] = [body.get("title"), body.get("due_date")];
  }
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  add();
});
form.addEventListener("keydown", (event) => event.key === "Escape" && !isComposing(event) && event.target.blur());
document.addEventListener("change", ({ target }) => target.matches("[data-tick]") && tick(target));
