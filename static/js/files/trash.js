// Page "Trash": selects all items of the page.

import { connectSelectAll } from "../core/select-all.js";

const form = document.getElementById("trash");
if (form?.querySelector("#select-all")) {
  connectSelectAll(form, "id");
}
