import { numberText, trc } from "./i18n.js";

const units = [trc("unit", "kB"), trc("unit", "MB"), trc("unit", "GB"), trc("unit", "TB")];

/** Return a size in the same format as pages of the server, for example "1.5 MB". */
export function sizeText(bytes) {
  if (bytes < 1000) {
    return `${bytes} ${trc("unit", "B")}`;
  }
  let size = bytes;
  for (const unit of units) {
    size /= 1000;
    if (size < 999.5 || unit === units.at(-1)) {
      const digits = size < 9.95 ? 1 : 0;
      return `${numberText(size, { minimumFractionDigits: digits, maximumFractionDigits: digits })} ${unit}`;
    }
  }
  return "";
}
