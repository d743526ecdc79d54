// Shows the results of a mail search while the user types.

import { chooseList, listUrl, plainListUrl } from "./list.js";
import { navigation } from "./navigation.js";
import { loadPage } from "../core/navigation.js";
import { whileTyping } from "../core/search.js";

const field = document.querySelector('[role="search"] [name="q"]');
const queryOfList = () => new URL(listUrl(), location.href).searchParams.get("q");

whileTyping(async (signal, address) => {
  const url = plainListUrl(new URL(address, location.href));
  const page = await loadPage(url, { signal });
  const replace = queryOfList() !== null || location.pathname.endsWith("/search");
  chooseList(url, page);
  navigation.go(url, { replace });
});

document.addEventListener("mail-choice", () => {
  if (document.activeElement !== field) {
    field.value = queryOfList() ?? "";
  }
});
