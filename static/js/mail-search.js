// Shows the results of a mail search while the user types.

import { showList } from "./mail-list.js";
import { whileTyping } from "./search.js";

whileTyping(async (signal, url) => {
  await showList(url, { signal });
  history.replaceState(null, "", url);
});
