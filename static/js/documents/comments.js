// Connects the comments with the editor: the shortcut, the button beside a selection, and clicks on highlights.

import { EditorView, StateEffect, keymap } from "../../vendor/editor/libraries.mjs";
import { CommentPanel } from "./comment-panel.js";
import { opened } from "./main.js";
import { root } from "./place.js";

const { shared, view } = await opened;
const panel = new CommentPanel(shared, view);
const button = root.querySelector(".comment-on-selection");

const placing = {
  key: button,
  read({ state, hasFocus, scrollDOM, dom }) {
    const { empty, to } = state.selection.main;
    const end = !empty && !state.readOnly && hasFocus && view.coordsAtPos(to, -1);
    const frame = end && scrollDOM.getBoundingClientRect();
    return end && end.bottom > frame.top && end.top < frame.bottom ? end.top - dom.getBoundingClientRect().top : null;
  },
  write(top) {
    button.hidden = top === null;
    button.style.setProperty("--top", `${top ?? 0}px`);
  },
};

function placeButton() {
  if (!button.hidden || !view.state.selection.main.empty) {
    view.requestMeasure(placing);
  }
}

function add() {
  if (shared.canEdit) {
    panel.add();
  }
  return true;
}

function onUpdate({ selectionSet, state }) {
  placeButton();
  if (selectionSet && state.selection.main.empty) {
    panel.pointAt(state.selection.main.head, false);
  }
}

view.dispatch({ effects: StateEffect.appendConfig.of([keymap.of([{ key: "Mod-Alt-m", run: add }]), EditorView.updateListener.of(onUpdate)]) });
view.dom.append(button);
view.scrollDOM.addEventListener("scroll", placeButton);
view.contentDOM.addEventListener("click", ({ target, clientX: x, clientY: y }) => {
  if (target.closest(".commented") && view.state.selection.main.empty) {
    panel.pointAt(view.posAtCoords({ x, y }, false), true);
  }
});
button.addEventListener("mousedown", (event) => event.preventDefault()); // The selection stays.
button.addEventListener("click", add);
