// Fits the text to the window, or shows the pages at the size that the user has chosen.

// Pages shrink to the width of a small window, and do not grow in a large one.
export const FIT = { type: "fit", fit: "pageWidth", minZoom: 0.25, maxZoom: 1 };
const PHONE = "(width <= 44rem)";
// Text of 11 points is then 16 pixels high, like that of our other pages.
const PHONE_ZOOM = 1.1;
const TWIPS_PER_PX = 15;
const GAP_PX = 12;

/** @param {import("./context.js").Context} context @returns {(value: string) => void} zooms to a factor, or to "fit" */
export function connectZoom({ engine, scroller, reflow, signal }) {
  let fittedWidth = 0;

  // A phone gets shorter lines. It has no room for the margins, so they are scrolled out of view.
  function fit() {
    const page = engine.getPageSetup();
    fittedWidth = scroller.clientWidth;
    if (!page || !matchMedia(PHONE).matches) {
      reflow.setWidth(0);
      engine.setZoomMode(FIT);
      return;
    }
    engine.setZoomMode({ ...FIT, minZoom: PHONE_ZOOM, maxZoom: PHONE_ZOOM });
    reflow.setWidth(Math.round(((fittedWidth - 2 * GAP_PX) / PHONE_ZOOM) * TWIPS_PER_PX));
    scroller.scrollLeft = ((page.marginsTwips.left + (page.gutterTwips ?? 0)) / TWIPS_PER_PX) * PHONE_ZOOM - GAP_PX;
  }

  /** @param {number} factor */
  function zoomTo(factor) {
    reflow.setWidth(0);
    engine.setZoom(factor);
  }

  // The keyboard of a phone changes only the height.
  addEventListener("resize", () => {
    if (scroller.clientWidth !== fittedWidth && engine.getZoomMode().type === "fit") {
      fit();
    }
  }, { signal });
  fit();
  scroller.scrollTop = 0; // Zooming keeps the middle of the view in place, which would hide the first lines.
  return (value) => (value === "fit" ? fit() : zoomTo(Number(value)));
}
