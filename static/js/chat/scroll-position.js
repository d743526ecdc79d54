// Keeps what the reader sees in its place while messages are added, removed or change their height.
//
// Not all browsers have scroll anchoring, and it does not follow the end of a list.

// Positions can be fractions of a pixel.
const AT_END_PX = 2;

export class ScrollPosition {
  /** Whether the end of the list stays in view. */
  isFollowing = true;
  /** False while the list lacks its newest messages. Then its end is not followed. */
  hasEnd = true;
  #scroller;
  #list;
  #anchors = []; // of the visible messages: [element, its lower edge in the content]
  #top = 0;

  /** `onMove()` is called whenever other messages may have come into view, until `signal` aborts. */
  constructor(scroller, list, onMove, signal) {
    this.#scroller = scroller;
    this.#list = list;
    const moved = () => {
      this.settle();
      onMove();
    };
    scroller.addEventListener("scroll", moved, { passive: true, signal });
    const sizes = new ResizeObserver(moved);
    sizes.observe(scroller);
    sizes.observe(list);
    signal.addEventListener("abort", () => sizes.disconnect());
  }

  get distanceToStart() {
    return this.#scroller.scrollTop;
  }

  get distanceToEnd() {
    const { scrollHeight, scrollTop, clientHeight } = this.#scroller;
    return scrollHeight - scrollTop - clientHeight;
  }

  /** The messages that are at least partly in view. */
  get visible() {
    return this.#anchors.map(([element]) => element);
  }

  /** The first message in view and the distance of its lower edge from the top, or null at the end of the list. */
  get place() {
    const [element, edge] = this.#anchors[0] ?? [];
    return element && !this.isFollowing ? { id: element.dataset.id, offset: edge - this.#top } : null;
  }

  /** Call `change`, which changes the list, and make up for it. */
  keep(change) {
    this.settle();
    change();
    this.#restore();
  }

  /** Notice where the reader has scrolled to, and make up for changes of heights since the last call. */
  settle() {
    if (this.#scroller.scrollTop < this.#top && this.distanceToEnd >= AT_END_PX) {
      this.isFollowing = false;
    }
    this.#restore(this.#scroller.scrollTop);
  }

  showEnd() {
    this.isFollowing = true;
    this.#restore();
  }

  /** Scroll an element to the upper third, or its lower edge to `offset`. */
  show(element, offset) {
    const room = Math.max(0, this.#scroller.clientHeight - element.offsetHeight);
    this.#scroller.scrollTop = this.#lowerEdge(element) - (offset ?? element.offsetHeight + room / 3);
    this.isFollowing = false;
    this.#remember();
  }

  #restore(top = this.#top) {
    if (this.isFollowing && this.hasEnd) {
      this.#scroller.scrollTop = this.#scroller.scrollHeight;
    } else {
      const [element, edge] = this.#anchors.find(([each]) => each.isConnected && !each.hidden) ?? [];
      const wanted = top + (element ? this.#lowerEdge(element) - edge : 0);
      // Setting the position ends the momentum of a swipe.
      if (Math.abs(wanted - this.#scroller.scrollTop) >= 0.5) {
        this.#scroller.scrollTop = wanted;
      }
    }
    this.#remember();
  }

  #remember() {
    const view = this.#scroller.getBoundingClientRect();
    this.#top = this.#scroller.scrollTop;
    this.isFollowing = this.hasEnd && (this.isFollowing || this.distanceToEnd < AT_END_PX);
    this.#anchors = [];
    for (const element of this.#list.querySelectorAll(":scope > [data-id]:not([hidden])")) {
      const { top, bottom } = element.getBoundingClientRect();
      if (top >= view.bottom) {
        break;
      }
      if (bottom > view.top) {
        this.#anchors.push([element, bottom - view.top + this.#top]);
      }
    }
  }

  // The lower edge, because a message loses its heading when an older one of its author is loaded.
  #lowerEdge(element) {
    const scroller = this.#scroller;
    return element.getBoundingClientRect().bottom - scroller.getBoundingClientRect().top + scroller.scrollTop;
  }
}
