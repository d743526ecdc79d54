import { connectSelectAll } from "../core/select-all.js";

const form = document.getElementById("queue");
if (form) {
  connectSelectAll(form, "id");
}
