// The pages of contacts: dialogs, and further rows in the form.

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
