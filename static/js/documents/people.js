// The list of the others who have the document open.

import { tr } from "../core/i18n.js";

const SHOWN_AVATARS = 3;
// All readers get the same list, so the server marks guests in English.
const GUEST = /^(.+) \(guest\)$/;

export function labelOf({ name, is_guest: isGuest }) {
  if (!isGuest) {
    const [, guest] = name.match(GUEST) ?? [];
    return guest ? tr("{name} (guest)", { name: guest }) : name;
  }
  return name ? tr("{name} (visitor)", { name }) : tr("Visitor");
}

function avatar(person) {
  const element = document.createElement("span");
  const words = (person.name.replace(GUEST, "$1") || labelOf(person)).split(" ");
  element.className = `avatar tone-${person.tone}`;
  element.ariaHidden = "true";
  element.dataset.letters = [words[0], ...words.slice(1).slice(-1)].map(([first]) => first).join("");
  return element;
}

/** Show the people in `root`. A click on one calls `goTo` with that person. */
export function showPeople(root, shared, goTo) {
  const button = root.querySelector("[data-people]");
  const menu = button.popoverTargetElement;
  let shown = "";

  function entry([key, person]) {
    const element = document.createElement("button");
    element.append(avatar(person), Object.assign(document.createElement("bdi"), { textContent: labelOf(person) }));
    element.addEventListener("click", () => goTo(shared.people.get(key)));
    return element;
  }

  function show() {
    const people = [...shared.people.values()];
    const names = JSON.stringify([...shared.people.keys(), ...people.map(labelOf)]);
    if (names !== shown) {
      shown = names;
      button.hidden = !people.length;
      button.title = button.ariaLabel = tr("Also here: {names}", { names: people.map(labelOf).join(", ") });
      button.replaceChildren(...people.slice(0, SHOWN_AVATARS).map(avatar));
      button.dataset.letters = people.length > SHOWN_AVATARS ? `+${people.length - SHOWN_AVATARS}` : "";
      menu.replaceChildren(...[...shared.people].map(entry));
    }
  }

  shared.on("people", show);
  show();
}
