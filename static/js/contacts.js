// The pages of contacts: dialogs, further rows in the form, and arrow keys in the list.

function addRow(button) {
  const last = button.previousElementSibling;
  const row = last.cloneNode(true);
  row.classList.remove("unscripted");
  for (const field of row.querySelectorAll("input, textarea")) {
    field.value = "";
  }
  last.after(row);
  row.querySelector("input, textarea").focus();
}

addEventListener("click", ({ target }) => {
  const button = target.closest("[data-opens], [data-adds]");
  if (button?.dataset.opens) {
    document.getElementById(button.dataset.opens).showModal();
  } else if (button) {
    addRow(button);
  }
});

const stops = [...document.querySelectorAll(".contact-list a")];
addEventListener("keydown", (event) => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const next = step && stops.includes(event.target) && stops[stops.indexOf(event.target) + step];
  if (next) {
    event.preventDefault();
    next.focus();
  }
});
