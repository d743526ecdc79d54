// Avatars: initials on a colour that follows from the name, as in web/core/context.py.

/** Show the avatar of a user in an element. */
export function showAvatar(element, userName) {
  const words = userName.split(/[._-]+/).filter(Boolean);
  element.textContent = words[0][0] + (words.length > 1 ? words.at(-1)[0] : "");
  element.className = `avatar tone-${[...userName].reduce((sum, char) => sum + char.codePointAt(0), 0) % 8}`;
}
