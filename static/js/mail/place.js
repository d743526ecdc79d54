// Whose mailbox a page shows. The pages of a group's mailbox are below /mail/@GROUP.

/** The address of the inbox, with which those of the mailbox's other pages begin. */
export const mailUrl = document.querySelector(".mail-folders")?.dataset.url ?? "/mail";

/** Return the folder and UID in the path of a message in this mailbox, or null for other paths. */
export function messageAt(path) {
  const match = path.startsWith(mailUrl) && /^\/([^/@]+)\/(\d+)$/.exec(path.slice(mailUrl.length));
  return match ? [match[1], Number(match[2])] : null;
}
