// Where a menu fits, and what the movement of a finger means. All numbers are pixels.

/** @typedef {{ left: number, right: number, top: number, bottom: number }} Box */
/** @typedef {{ width: number, height: number }} Size */

const MARGIN = 8;
const GAP = 2;
const UNDECIDED = 12;
const MAX_SWIPE = 110;

/** Return the first start at which `length` fits into `room`, or else the nearest. @type {(starts: number[], length: number, room: number) => number} */
const fitting = (starts, length, room) =>
  starts.find((start) => start >= MARGIN && start + length <= room - MARGIN) ?? Math.max(MARGIN, Math.min(starts[0], room - MARGIN - length));

/** Return the corner of a menu: below its opener, or where the window has room. @param {Box} opener @param {Size} menu @param {Size} room */
export function menuPosition(opener, menu, room, isRightToLeft = false) {
  const lefts = [opener.left, opener.right - menu.width];
  return {
    left: fitting(isRightToLeft ? lefts.reverse() : lefts, menu.width, room.width),
    top: fitting([opener.bottom + GAP, opener.top - GAP - menu.height], menu.height, room.height),
  };
}

/** Return what a finger does that has moved so far, or null if it is too early to tell. @param {number} x @param {number} y */
export function gestureOf(x, y) {
  if (Math.hypot(x, y) < UNDECIDED) {
    return null;
  }
  return Math.abs(x) > 1.5 * Math.abs(y) ? "swipe" : "scroll";
}

/** Return the side toward which an element was swiped, or null if the way was too short. @param {number} x @param {number} width */
export function sideOf(x, width, isRightToLeft = false) {
  if (Math.abs(x) < Math.min(width / 3 || Infinity, MAX_SWIPE)) {
    return null;
  }
  return x > 0 === isRightToLeft ? "start" : "end";
}
