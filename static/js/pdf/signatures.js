// The dialog in which a signature is typed or drawn. It is the "signature manager" of the editor of PDF.js.

const LINE_PX = 8;
// Of a new signature on the page, in points.
const DRAWN_HEIGHT_PT = 32;
const TYPED_HEIGHT_PT = 22;
const FONT = { fontFamily: '"Segoe Script", "Snell Roundhand", "URW Chancery L", Z003, cursive', fontStyle: "italic", fontWeight: "400" }; // not translated

export class SignatureDialog {
  /** Whether a new signature waits for its lines. PDF.js cannot serialize it then. */
  isAsking = false;
  #dialog;
  #canvas;
  #field;
  #add;
  /** The lines that are drawn, as x, y, x, y and so on. They stay for the next signature. @type {number[][]} */
  #strokes = [];

  /** @param {HTMLDialogElement} dialog */
  constructor(dialog) {
    this.#dialog = dialog;
    this.#canvas = /** @type {HTMLCanvasElement} */ (dialog.querySelector("canvas"));
    this.#field = /** @type {HTMLInputElement} */ (dialog.querySelector("input"));
    this.#add = /** @type {HTMLButtonElement} */ (dialog.querySelector("[value=add]"));
    dialog.querySelector("[data-cancel]")?.addEventListener("click", () => dialog.close());
    dialog.querySelector("[data-clear]")?.addEventListener("click", () => this.#clearDrawing());
    this.#field.addEventListener("input", () => this.#clearDrawing());
    this.#canvas.addEventListener("pointerdown", (event) => {
      this.#canvas.setPointerCapture(event.pointerId);
      this.#field.value = "";
      this.#strokes.push([]);
      this.#extend(event);
    });
    this.#canvas.addEventListener("pointermove", (event) => this.#canvas.hasPointerCapture(event.pointerId) && this.#extend(event));
  }

  /** Ask for a signature, and put it into the new `editor` of PDF.js. @param {{ editor: any }} request */
  getSignature({ editor }) {
    this.isAsking = true;
    this.#dialog.returnValue = "";
    this.#dialog.showModal();
    this.#dialog.addEventListener("close", () => {
      const signature = this.#dialog.returnValue === "add" && this.#outlineFor(editor);
      if (signature) {
        const height = this.#strokes.length ? DRAWN_HEIGHT_PT : TYPED_HEIGHT_PT;
        editor.addSignature(signature, height, this.#field.value.trim(), null);
        editor.div.focus();
      } else {
        editor.remove();
      }
      this.isAsking = false;
    }, { once: true });
  }

  // PDF.js also calls these. No signature is stored, and none has a description to edit.
  loadSignatures() {}
  destroy() {}
  renderEditButton() {
    return document.createElement("span");
  }

  /** @param {any} editor */
  #outlineFor(editor) {
    if (!this.#strokes.length) {
      return editor.getFromText(this.#field.value.trim(), FONT);
    }
    const { width, height } = this.#canvas;
    return editor.getDrawnSignature({ curves: this.#strokes.map((points) => ({ points })), thickness: LINE_PX, width, height });
  }

  /** @param {PointerEvent} event */
  #extend({ offsetX, offsetY }) {
    const { width, height, clientWidth } = this.#canvas;
    /** @param {number} offset @param {number} limit */
    const scaled = (offset, limit) => Math.min(Math.max((offset * width) / clientWidth, 0), limit);
    this.#strokes.at(-1)?.push(scaled(offsetX, width), scaled(offsetY, height));
    this.#show();
  }

  #clearDrawing() {
    this.#strokes = [];
    this.#show();
  }

  #show() {
    const { width, height } = this.#canvas;
    const name = this.#field.value.trim();
    const context = /** @type {CanvasRenderingContext2D} */ (this.#canvas.getContext("2d"));
    context.reset();
    Object.assign(context, { lineWidth: LINE_PX, lineCap: "round", lineJoin: "round", textAlign: "center", textBaseline: "middle" });
    context.font = `${FONT.fontStyle} ${height / 3}px ${FONT.fontFamily}`;
    context.fillText(name, width / 2, height / 2, width);
    for (const points of this.#strokes) {
      context.moveTo(points[0], points[1]);
      for (let index = 0; index < points.length; index += 2) {
        context.lineTo(points[index], points[index + 1]);
      }
    }
    context.stroke();
    this.#add.disabled = !name && !this.#strokes.length;
  }
}
