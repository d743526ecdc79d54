// Finds the faults of a page in the pseudo-language, where each translated text is in ⟦…⟧.

(() => {
  const NOT_TRANSLATED = 'script, style, noscript, code, pre, kbd, time, datalist, .avatar, .emoji-list button, [translate="no"]';
  // The manual is in English, and so are the titles of its pages.
  const MANUAL = '.manual [lang="en"], head:has(+ .manual) > title';
  const ATTRIBUTES = ["title", "aria-label", "placeholder", "alt", "label"];
  // Lines with users' text, which are shortened on purpose
  const SHORTENED = ".one-line:not(nav *), .result-place, .ec-event";
  const TOLERANCE_PX = 2;

  const placeOf = (element) => [element.parentElement, element]
    .map((each) => [each.localName + (each.getAttribute("id") ? `#${each.getAttribute("id")}` : ""), ...each.classList].join(".")).join(" > ");

  /** Return a function that leaves out what is marked. A mark can begin in one text and end in a later one. */
  function markRemover() {
    let depth = 0;
    return (text) => text.replace(/⟦|⟧|[^⟦⟧]+/g, (part) => {
      depth += Number(part === "⟦") - Number(part === "⟧");
      return depth > 0 || part === "⟧" ? "|" : part;
    });
  }

  function* textsOf(root) {
    const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    const withoutMarked = markRemover();
    while (walker.nextNode()) {
      const node = walker.currentNode;
      if (node.data.trim() && !node.parentElement.matches("textarea")) {
        const rest = withoutMarked(node.data);
        yield { node, element: node.parentElement, rest, isMarked: rest !== node.data };
      }
    }
  }

  /** Return [text, place] of all that is outside marks, also if it is hidden or comes from a stylesheet. */
  function unmarkedTexts(root) {
    const found = [...textsOf(root)].map(({ rest, element }) => [rest, element]);
    for (const element of root.querySelectorAll(":not(svg *)")) {
      const generated = element.checkVisibility() ? ["::before", "::after"].map((part) => getComputedStyle(element, part).content) : [];
      const texts = [...ATTRIBUTES.map((name) => element.getAttribute(name)), ...generated.filter((each) => each.startsWith('"'))];
      found.push(...texts.filter(Boolean).map((text) => [markRemover()(text), element]));
    }
    return found.filter(([text, element]) => /\p{L}{2}/u.test(text) && !element.closest(`${NOT_TRANSLATED}, ${MANUAL}`))
      .map(([text, element]) => [text, placeOf(element)]);
  }

  function linesOf(node, start = 0, end = node.length) {
    const range = new Range();
    range.setStart(node, start);
    range.setEnd(node, end);
    return [...range.getClientRects()].filter((line) => line.width > TOLERANCE_PX);
  }

  const middle = (box) => (box.top + box.bottom) / 2;
  const isWider = (line, box) => line.left < box.left - TOLERANCE_PX || line.right > box.right + TOLERANCE_PX;
  const isOnLevel = (line, box) => middle(line) > box.top && middle(line) < box.bottom;
  const overlap = (a, b) => isOnLevel(a, b) && Math.min(a.right, b.right) - Math.max(a.left, b.left) > TOLERANCE_PX;

  /** Add the visible `lines`, `isCut`, and the `layer` that the text scrolls or floats with. Hidden text gives null. */
  function measured(text) {
    if (!text.element.checkVisibility({ visibilityProperty: true, opacityProperty: true })) {
      return null;
    }
    let [lines, isCut, layer] = [linesOf(text.node), false, null];
    for (let element = text.element; element && !layer; element = element.parentElement) {
      const [style, box] = [getComputedStyle(element), element.getBoundingClientRect()];
      if (style.clipPath === "inset(50%)") {
        return null;
      }
      const hides = /hidden|clip/.test(style.overflowX);
      if (style.display !== "contents" && (hides || element.matches("a, button, th, td, dialog, .menu"))) {
        isCut ||= lines.some((line) => isWider(line, box) || (style.overflowY !== "auto" && !isOnLevel(line, box)));
      }
      if (hides) {
        lines = lines.filter((line) => isOnLevel(line, box))
          .map(({ left, right, top, bottom }) => ({ left: Math.max(left, box.left), right: Math.min(right, box.right), top, bottom }));
      }
      if (style.position === "fixed" || element.matches(".menu")) {
        isCut ||= lines.some((line) => isWider(line, { left: 0, right: innerWidth }));
        layer = element;
      } else if (style.position === "sticky" || /auto|scroll/.test(style.overflow)) {
        layer = element;
      }
    }
    return { ...text, lines, isCut, layer };
  }

  const hasBrokenWord = (node) => [...node.data.matchAll(/(?<=^|[\s⟦])\p{Script=Latin}{2,}(?=$|\s)/gu)]
    .some((word) => new Set(linesOf(node, word.index, word.index + word[0].length).map(middle)).size > 1);

  function* textFaults(root) {
    const texts = [...textsOf(root)].map(measured).filter(Boolean);
    for (const text of texts.filter((each) => each.isMarked && !each.element.closest(SHORTENED))) {
      const name = `${text.node.data.trim()} in ${placeOf(text.element)}`;
      if (text.isCut) {
        yield `cut off: ${name}`;
      }
      if (text.lines.length > 1 && hasBrokenWord(text.node)) {
        yield `broken word: ${name}`;
      }
      const other = texts.find((each) => each !== text && each.layer === text.layer && each.lines.some((a) => text.lines.some((b) => overlap(a, b))));
      if (other) {
        yield `overlaps: ${name}, and ${other.node.data.trim()}`;
      }
    }
  }

  /** Yield the boxes that the stylesheets place. Lines of Latin text keep their order in both directions. */
  function* boxesOf(element) {
    const [style, box] = [getComputedStyle(element), element.getBoundingClientRect()];
    if (style.display !== "contents") {
      if (box.width <= 1 || style.display.startsWith("inline") || element.style.length) {
        return;
      }
      yield [element, box];
    }
    if (style.direction === "rtl" && !element.matches("svg") && !element.scrollLeft) {
      for (const child of element.children) {
        yield* boxesOf(child);
      }
    }
  }

  function* pageFaults(root) {
    const { clientWidth, scrollWidth } = document.documentElement;
    if (scrollWidth > clientWidth) {
      const wide = [...root.querySelectorAll("*")].find((each) => !each.closest(".tabs") && isWider(each.getBoundingClientRect(), { left: 0, right: clientWidth }));
      yield `too wide: ${placeOf(wide ?? root)}`;
    }
    if (getComputedStyle(document.body).direction !== "rtl") {
      yield "not mirrored: the page";
      return;
    }
    const boxes = [...boxesOf(root)];
    document.dir = "ltr";
    const fixed = boxes.find(([element, box]) => Math.abs(element.getBoundingClientRect().left + box.right - clientWidth) > TOLERANCE_PX);
    document.dir = "rtl";
    if (fixed) {
      yield `not mirrored: ${placeOf(fixed[0])}`;
    }
  }

  const front = [...document.querySelectorAll(":modal, :popover-open")].at(-1);
  return {
    unmarked: unmarkedTexts(front ?? document.documentElement),
    faults: [...textFaults(front ?? document.body), ...pageFaults(front ?? document.body)],
  };
})();
